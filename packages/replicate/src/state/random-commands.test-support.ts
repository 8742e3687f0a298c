/** Seeded commands that use the state in the ways that plain JavaScript allows. */
import { isDeepStrictEqual } from 'node:util'
import type { SeededRandom } from '@balsa/raft'

type Item = { n: number; other?: unknown }
export const fresh = () => ({
  list: [] as (Item | undefined)[],
  byName: {} as Record<string, Item | undefined>,
  bare: Object.create(null) as Record<string, unknown>,
  map: new Map<unknown, Item>(),
  set: new Set<unknown>(),
  dates: [new Date(0), new Date(1)] as [Date, Date],
  bytes: [new Uint8Array(6), Buffer.alloc(6)] as [Uint8Array, Uint8Array],
})
export type State = ReturnType<typeof fresh>

const NAMES = ['a', 'b', '7', '2', 'length', 'é"']
const KEYS = [-0, NaN, 'a', 1n, undefined, '__proto__']
const name = (n: number) => NAMES[n] ?? ''
const bump = (item: Item | undefined) => item && item.n++

const STEPS: ((state: State, n: number, m: number) => unknown)[] = [
  ({ list }, n) => list.push({ n }, { n: 1, other: list[0] }, { n: 2 }),
  ({ list }, n, m) => list.unshift({ n }, list[m]),
  ({ list }) => bump(list.shift()),
  ({ list }) => list.push(list.shift()),
  ({ list }) => list.pop(),
  ({ list }, n) => bump(list.find((item, at, all) => item === all[at] && item?.n === n)),
  ({ list }, n) => [list.findIndex((item) => !item), list.some((item) => !item), list.every((item) => item && item.n !== n)],
  ({ list }, n) => list.find((item, at) => (at === n ? list.shift() : item === undefined)),
  ({ bytes }) => bytes.map(String),
  ({ list }, n) => bump(list[n]),
  ({ list }, n, m) => list.splice(n - 2, m - 1, { n }),
  ({ list }, n) => Reflect.apply(list.splice, list, [[], [4], [1, undefined], ['1', 1.5], [NaN, 1], [5, Infinity]][n] ?? []),
  ({ list }) => Array.prototype.shift.call(list),
  ({ list }) => list.sort((a, b) => (a?.n ?? 0) - (b?.n ?? 0)),
  ({ list }, n, m) => list.reverse().copyWithin(n, m, m + 1),
  ({ list }, n) => (list.length = 2 * n),
  ({ list }, n, m) => (list[n + m] = { n }),
  ({ list }, n) => Reflect.deleteProperty(list, n),
  ({ list }, n, m) => (m < 2 ? Reflect.set(list, `p${n % 2}`, m) : Reflect.deleteProperty(list, `p${n % 2}`)),
  ({ list }, n) => [n in list, Object.keys(list), list.concat(list).flat(), Reflect.deleteProperty(list, 'length')],
  (state, n) => (state.list = state.list.filter((item) => item?.n !== n)),
  ({ list, byName }, n, m) => (byName[name(n)] = list[m]),
  ({ byName }, n) => bump((byName[name(n)] ??= { n })),
  ({ byName }, n) => Reflect.deleteProperty(byName, name(n)),
  ({ byName }, n) => [name(n) in byName, Object.hasOwn(byName, name(n)), Object.entries(byName), byName],
  ({ byName }, n) => bump(Object.getOwnPropertyDescriptors(byName)[name(n)]?.value),
  (state) => (state.byName = { ...state.byName }),
  (state, n, m) => Object.assign(state.list[n] ?? {}, { other: [state, state.map, state.list[n], state.dates[0]][m] }),
  ({ bare }, n, m) => (m < 3 ? (bare[String(KEYS[n])] = { m }) : Reflect.deleteProperty(bare, String(KEYS[n]))),
  ({ bare }) => [JSON.stringify(bare), 'toString' in bare],
  ({ list, map }, n, m) => map.set(KEYS[n], list[m] ?? { n }),
  ({ map }, n) => map.set(KEYS[n], { n }).set(n, { n }).size,
  ({ list, map }, n) => list.indexOf(map.get(KEYS[n])),
  ({ map }, n) => [map.delete(KEYS[n]), map.has(KEYS[n]), map.size],
  ({ map }) => map.forEach(bump),
  ({ map }) => Array.from({ length: 60 }, () => map.keys().next()),
  (state) => (state.map = new Map(state.map)),
  ({ map }, n) => {
    const visited = []
    for (const [key, item] of map) if (visited.push(key) <= n && map.delete(key)) map.set(key, item)
    return visited
  },
  ({ map }) => {
    const values = map.values()
    const [first] = values
    return [first, ...values]
  },
  ({ set }, n) => set.delete(KEYS[n]) || set.add(KEYS[n]).add(n).size,
  ({ set }) => [[...set], Array.from(set.entries()), new Set(set), set],
  ({ set, map }, n) => [set, map][n]?.clear(),
  ({ set, map }) => [isDeepStrictEqual(set, new Set(set)), isDeepStrictEqual(new Map(map), map), isDeepStrictEqual(set, new Set([1]))],
  ({ dates }, n, m) => dates[n % 2]?.setTime(m || NaN),
  ({ dates }, n) => (dates[1] = n < 3 ? dates[0] : new Date(n)),
  ({ bytes }, n, m) => bytes[n % 2]?.fill(n, m, Math.min(6, m + 2)),
  ({ bytes }, n) => (bytes[1] = n < 3 ? bytes[0] : new Uint8Array(6)),
]

export function randomCommand(random: SeededRandom): (state: State) => unknown {
  const steps = Array.from({ length: 1 + random.int(12) }, () => [STEPS[random.int(STEPS.length)], random.int(6), random.int(6)] as const)
  return (state) => steps.map(([step, n, m]) => step?.(state, n, m))
}
