import { expect, it } from 'vitest'
import { nodeSupervisor } from './node-supervisor.js'
import { readProgram } from './program.js'
import { commandCalls } from './program-calls.js'
import { simulate } from './simulation/simulate.js'

type State = { balance: number }

async function bank() {
  const commands = {
    charge: (state: State, cents: number) => (state.balance -= cents),
    returnsCall: (): unknown => handle.charge(10),
    ignoresCall(state: State) {
      state.balance = 0
      void handle.charge(10)
    },
    callsFunction(state: State) {
      return this.charge(state, 10)
    },
  }
  const program = { initial: { balance: 100 }, commands }
  const simulation = await simulate<State>(() => program)
  const follower = await simulation.follower()
  const handle = commandCalls<typeof commands>(readProgram(program), (name, args) => simulation.instance(follower).call(name, args, {}))
  return { ...simulation, follower, handle }
}

it.each(['returnsCall', 'ignoresCall'])('a command that calls another through the handle fails, and changes nothing (%s)', async (name) => {
  const { cluster, call, follower, states } = await bank()
  await expect(call(follower, name)).rejects.toMatchObject({ code: 'INVALID', hint: expect.stringContaining('this.charge(state, 10)') })
  await cluster.advance(3000)
  expect(await states()).toEqual(Array(3).fill({ balance: 100 }))
  expect(await call(follower, 'callsFunction')).toBe(90)
})

it('the handle works again after a command was interrupted', async () => {
  const { cluster, instance, handle } = await bank()
  const { machine } = instance(1)
  let hasStarted = false
  const hang = (): void => {
    for (;;) hasStarted = true
  }
  for (let limitMs = 20; !hasStarted; limitMs *= 2) {
    machine.withDraft((draft) => nodeSupervisor.runLimited(() => machine.runCode('hang', hang, { draft }), limitMs))
  }
  const charged = handle.charge(10)
  await cluster.advance(3000)
  expect(await charged).toBe(90)
})
