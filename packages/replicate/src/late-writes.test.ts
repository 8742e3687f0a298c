import { expect, it } from 'vitest'
import { simulate } from './simulation/simulate.js'
import { lateWriteHandler } from './late-writes.js'
import { nodeSupervisor } from './node-supervisor.js'

type State = { items: number[]; tags: Set<number> }

function importAll(state: State, items: number[]): void {
  for (const item of items) void Promise.resolve().then(() => [state.items.push(item), state.items.shift(), state.tags.add(item)])
}

it('a write after a command has returned is dropped and reported once', async () => {
  const initial = { items: [0], tags: new Set<number>() }
  const { call, follower, errors, states } = await simulate<State>(() => ({ initial, commands: { importAll } }))
  await call(await follower(), 'importAll', [1, 2])
  expect(await states()).toEqual([initial, initial, initial])
  const named = expect.stringContaining('command "importAll" changed the state after it had returned')
  expect(errors).toEqual([named])
})

it("a write from an interrupted command's callback is dropped and reported", async () => {
  const initial = { items: [0], tags: new Set<number>() }
  const { instance, errors, states } = await simulate<State>(() => ({ initial, commands: { importAll } }), { size: 1 })
  const { machine } = instance(1)
  let hasStarted = false
  const hang = (state: State): void => {
    importAll(state, [1])
    for (;;) hasStarted = true
  }
  for (let limitMs = 20; !hasStarted; limitMs *= 2) {
    machine.withDraft((draft) => nodeSupervisor.runLimited(() => machine.runCode('hang', hang, { draft }), limitMs))
  }
  expect(await states()).toEqual([initial])
  expect(errors).toContainEqual(expect.stringContaining('command "hang" changed the state after it had returned'))
})

it('lateWriteHandler eventually throws, to end a loop that waits for dropped writes to take effect', () => {
  const write = lateWriteHandler('drain', () => undefined)
  expect(() => {
    for (;;) write()
  }).toThrow('command "drain"')
})
