import { expect, it } from 'vitest'
import { simulate } from './simulation/simulate.js'
import { lateWriteHandler } from './late-writes.js'
import { nodeSupervisor } from './node-supervisor.js'

type State = { items: number[]; tags: Set<number> }

function importAll(state: State, items: number[]): void {
  for (const item of items) void Promise.resolve().then(() => [state.items.push(item), state.items.shift(), state.tags.add(item)])
}

it.each([2, 4])(
  'a late write is dropped, and reported once with the name of the command (cluster version %i)',
  async (maxClusterVersion) => {
    const initial = { items: [0], tags: new Set<number>() }
    const { call, follower, errors, states } = await simulate<State>(() => ({ initial, commands: { importAll }, maxClusterVersion }))
    await call(await follower(), 'importAll', [1, 2])
    expect(await states()).toEqual([initial, initial, initial])
    const named = expect.stringContaining('command "importAll" changed the state after it had returned')
    expect(errors).toEqual(maxClusterVersion === 2 ? [named, named, named] : [named])
  },
)

it('a late write of a command that was interrupted is dropped too', async () => {
  const initial = { items: [0], tags: new Set<number>() }
  const { instance, errors, states } = await simulate<State>(() => ({ initial, commands: { importAll } }), { size: 1 })
  const { machine } = instance(1)
  let hasStarted = false
  const hang = (state: State): void => {
    importAll(state, [1])
    for (;;) hasStarted = true
  }
  for (let limitMs = 20; !hasStarted; limitMs *= 2) {
    machine.withDraft((draft) => nodeSupervisor.runLimited(() => machine.runCode('hang', hang, draft), limitMs))
  }
  expect(await states()).toEqual([initial])
  expect(errors).toContainEqual(expect.stringContaining('command "hang" changed the state after it had returned'))
})

it('a loop that waits for its late writes ends', () => {
  const write = lateWriteHandler('drain', () => undefined)
  expect(() => {
    for (;;) write()
  }).toThrow('command "drain"')
})
