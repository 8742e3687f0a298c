import { inspect } from 'node:util'
import { SeededRandom } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { cloneState, decodeValue, encodeValue } from '../../../node/src/replica/values.js'
import { applyChanges, type Changes } from './changes.js'
import { Draft } from './draft.js'
import { DIRECT } from './editor.js'
import { fresh, randomCommand, type State } from './random-commands.test-support.js'
import { runCommand, runReader } from './transaction.js'

const text = (value: unknown) => encodeValue(value).join()

function commit<Value extends object>(state: Value, command: (state: Value) => unknown): number {
  const { changes } = runCommand(state, command, { draft: new Draft() })
  applyChanges(state, changes, DIRECT)
  return changes.paths.length + changes.operations.length
}

describe('a command', () => {
  it.each([1, 2, 3])('a command behaves like plain JavaScript, rolls back fully, and its changes replay exactly (seed %i)', (seed) => {
    const random = new SeededRandom(seed)
    const [state, model] = [fresh(), fresh()]
    for (let batch = 0; batch < 200; batch++) {
      const [before, draft, log] = [text(state), new Draft(), [] as Changes[]]
      for (let left = random.int(8); left >= 0; left--) {
        const [command, failing] = [randomCommand(random), randomCommand(random)]
        expect(() => runCommand(state, (view) => [failing(view), JSON.parse('!')], { draft })).toThrow(SyntaxError)
        const { result, changes } = runCommand(state, command, { draft })
        expect(result.join(), `result in batch ${batch}`).toBe(text(command(model)))
        applyChanges(state, changes, draft)
        log.push(changes)
      }
      draft.rollBack()
      expect(text(state), `rollback of batch ${batch}`).toBe(before)
      for (const changes of log) applyChanges(state, changes, DIRECT)
      expect(text(state), `state after batch ${batch}`).toBe(text(model))
    }
  })

  it.each<(state: State) => unknown>([
    (state) => void (state.bare['bad'] = { deep: [/x/] }),
    (state) => void (state.bare['bad'] = () => 1),
    (state) => Object.freeze(state),
    (state) => Object.assign(state.map, { extra: 1 }),
    (state) => Reflect.set(state.map, 'extra', 1),
    (state) => Reflect.set(state.set, 'has', 1),
    (state) => Reflect.set(state.dates[0], 'zone', 1),
    (state) => Reflect.set(state.bytes[1], 'extra', 1),
    (state) => void (state.bare['bad'] = [Object.assign(new Map(), { extra: 1 })]),
    (state) => void (state.bare['bad'] = Object.assign(Uint8Array.of(1), { extra: 1 })),
    (state) => void (state.bare['bad'] = Object.defineProperty({}, 'hidden', { value: 1 })),
    (state) => void (state.bare['bad'] = Object.defineProperty({}, 'count', { get: () => 1, enumerable: true })),
    (state) => void (state.bare['bad'] = Object.create(state.list[0] ?? null)),
    (state) => Map.prototype.set.call(state.map, 1, 1),
    (state) => structuredClone(state.set),
    (state) => state.set.add({}),
    (state) => (state.list.length = -1),
    () => new WeakMap(),
    async (state) => (state.bare['n'] = await Promise.resolve(2)),
  ])('a command throws if it does something that cannot be replicated (case %#)', async (run) => {
    const state = fresh()
    expect(() => commit(state, (view) => view.list.push({ n: 1 }) && run(view))).toThrow(
      /serialize|frozen|extensible|cloned|length|synchronous/,
    )
    await Promise.resolve()
    expect(state).toEqual(fresh())
  })

  it("a command's changes include only what it changed, and only the last value of each key", () => {
    const state = { n: 0, queue: Array.from({ length: 30_000 }, (_, n) => ({ n })), done: [] as unknown[], bytes: new Uint8Array(9999) }
    expect(commit(state, ({ queue, done, bytes }) => [done.push(queue.shift()), (bytes[5000] = 1)])).toBeLessThan(100)
    expect(commit(state, (view) => view.queue.forEach(() => view.n++))).toBeLessThan(100)
    commit(state, ({ queue, done }) => [queue.shift(), done.push(queue.splice(0, 25_000))])
    expect(state.done.flat()).toEqual(Array.from({ length: 25_001 }, (_, n) => ({ n: n && n + 1 })))
    expect(state.queue[0]).toEqual({ n: 25_002 })
  })

  it("a command stores copies of the application's objects, and cannot reach a prototype", () => {
    const [state, item] = [fresh(), { n: 1 }]
    expect(decodeValue(runReader(state, ({ byName }: State) => byName['__proto__']))).toBeUndefined()
    commit(state, ({ byName }) => (byName['__proto__'] = item))
    item.n = 2
    expect(Object.entries(state.byName)).toEqual([['__proto__', { n: 1 }]])
    const { changes } = runCommand(state, ({ byName }: State) => Object.assign(byName['__proto__'] ?? {}, item), { draft: new Draft() })
    expect(() => applyChanges(fresh(), changes, DIRECT)).toThrow(expect.objectContaining({ code: 'CORRUPT' }))
  })
})

it('a reader can print the state, but not change it', () => {
  const state = { ...fresh(), set: new Set([1]) }
  expect(() => runReader(state, ({ list }: State) => list.shift())).toThrow(/only be changed inside a command/)
  expect(decodeValue(runReader(state, ({ bytes, set }: State) => bytes[0]?.fill(1) && inspect(set)))).toBe('Set(1) { 1 }')
  expect(state.bytes).toEqual(fresh().bytes)
})

it('a thrown error that refers to the state holds a copy, as the command saw it', () => {
  const state = { account: { balance: 10 }, tags: new Set([1]) }
  const fail = (view: typeof state) => {
    view.account.balance -= 3
    throw Object.assign(new RangeError('overdrawn', { cause: [view.tags] }), { details: { account: view.account } })
  }
  let error: unknown
  try {
    commit(state, fail)
  } catch (thrown) {
    error = thrown
  }
  commit(state, ({ account, tags }) => [(account.balance += 100), tags.add(2)])
  expect(error).toMatchObject({ name: 'RangeError', details: { account: { balance: 7 } }, cause: [new Set([1])] })
})

it('cloneState copies a part of the state deeply', () => {
  const state = { ...fresh(), copy: fresh() }
  commit(state, (view) => {
    view.map.set(1, { n: 1 }).set(2, { n: 2 }).delete(2)
    view.copy = cloneState({ ...view, copy: null })
    view.map.forEach((item) => item.n++)
  })
  expect([state.map, state.copy.map]).toEqual([new Map([[1, { n: 2 }]]), new Map([[1, { n: 1 }]])])
})

it('the methods of a Map or Set in the state work when called unbound', () => {
  const state = { tags: new Set([1]), users: new Map([[1, 'ann']]) }
  commit(state, ({ tags }) => [2, 3].forEach(tags.add))
  const read = ({ tags, users: { get } }: typeof state) => [[3, 4].filter(tags.has), [1].map(get)]
  expect(decodeValue(runReader(state, read))).toEqual([[3], ['ann']])
})
