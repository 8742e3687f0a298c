import { SeededRandom } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { transact } from './transaction.js'
import { decodeValue, encodeValue } from '../../../node/src/replica/values.js'

type Item = { n: number; other?: Item | undefined }
const fresh = () => ({
  list: [] as Item[],
  byName: {} as Record<string, Item | undefined>,
  map: new Map<number, Item>(),
  set: new Set<number>(),
  at: new Date(0),
  bytes: new Uint8Array(5),
})
type State = ReturnType<typeof fresh>

const STEPS: ((state: State, n: number) => unknown)[] = [
  ({ list }, n) => list.push({ n }, { n: 1, other: list[0] }),
  ({ list }, n) => list.unshift({ n }, { n: 0 }),
  ({ list }) => list.shift(),
  ({ list }, n) => list.splice(n, 2, { n }),
  ({ list }) => list.sort((a, b) => a.n - b.n),
  ({ list }, n) => (list.length = Math.min(list.length, n)),
  (state, n) => (state.list = state.list.filter((item) => item.n !== n)),
  ({ list, byName }, n) => (byName[`k${n}`] = list[n]),
  ({ byName }, n) => Reflect.deleteProperty(byName, `k${n}`),
  (state) => (state.byName = { ...state.byName }),
  ({ list, map }, n) => map.set(n, list[0] ?? { n }),
  ({ list, map }, n) => list.indexOf(map.get(n) ?? { n }),
  ({ map }, n) => map.delete(n),
  ({ map }) => map.forEach((item) => item.n++),
  ({ map }) => [...map].map(([, item]) => item.n--),
  ({ set }, n) => set.delete(n) || set.add(n).size,
  ({ set, map }, n) => [set, map][n]?.clear(),
  ({ at, bytes }, n) => [at.setTime(n), bytes.fill(n, n)],
]

describe('transact', () => {
  it.each([1, 2, 3])('transact behaves like plain JavaScript, and changes nothing if the code throws (seed %i)', (seed) => {
    const random = new SeededRandom(seed)
    const [state, model] = [fresh(), fresh()]
    for (let round = 0; round < 400; round++) {
      const steps = Array.from({ length: 5 }, () => [STEPS[random.int(STEPS.length)], random.int(5)] as const)
      const run = (target: State) => steps.map(([step, n]) => step?.(target, n))
      if (random.next() < 0.5) expect(transact(state, run).join()).toBe(encodeValue(run(model)).join())
      else expect(() => transact(state, (view) => [run(view), JSON.parse('!')])).toThrow(SyntaxError)
      expect(encodeValue(state).join(), `round ${round}`).toBe(encodeValue(model).join())
    }
  })

  it.each<(state: Record<string, unknown>) => unknown>([
    (state) => void (state['bad'] = { deep: [/x/] }),
    (state) => void (state['bad'] = () => 1),
    (state) => Object.freeze(state),
    () => new WeakMap(),
    async (state) => (state['n'] = await Promise.resolve(2)),
  ])('transact rolls back a command that does something that cannot be replicated (case %#)', async (run) => {
    const state = { n: 0 }
    expect(() => transact(state, (view) => run(Object.assign(view, { n: 1 })))).toThrow(expect.objectContaining({ code: 'INVALID' }))
    await Promise.resolve()
    expect(state).toEqual({ n: 0 })
  })

  it('transact copies stored objects, and gives no access to __proto__', () => {
    const [state, item] = [fresh(), { n: 1 }]
    transact(state, ({ list }) => list.push(item))
    item.n = 2
    expect(state).toEqual({ ...fresh(), list: [{ n: 1 }] })
    expect(decodeValue(transact(state, ({ byName }) => byName['__proto__']))).toBeUndefined()
  })
})
