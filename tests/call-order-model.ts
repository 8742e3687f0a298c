/**
 * Makes random calls without awaiting them, and checks each result against a map to which the same calls are applied one by one. A read
 * may also show a later state of a key. The puts of one synchronous run of code must also keep their order across keys.
 * Unit tests import this file as `call-order-model`.
 */
import { deepStrictEqual, ok } from 'node:assert'
import type { KeyValue, Namespace } from '@balsa/kv'
import type { BalsaError, SeededRandom } from '@balsa/raft'

export const MODEL_KEYS = ['a', 'b', 'c', 'd']
const ALL = { prefix: '' }
const ttlMs = 3_600_000

type Value = number | undefined
type State = Record<string, Value>

interface Arguments {
  readonly store: Namespace
  readonly key: string
  readonly other: string
  /** Few values, so that different calls often write the same one. */
  readonly value: number
  /** Reports the revision of a plain write. */
  readonly written: <Result extends { readonly revision: number }>(result: Result) => Result
}

/** Applies a call to the store and to the state. Returns the store's result and the right one. */
type Change = (given: Arguments, state: State) => readonly [Promise<unknown>, unknown]

const numberIn = (entry: KeyValue | null | undefined): Value => entry?.json<number>()
const mixed = (old: Value, value: number): number => (2 * (old ?? 0) + value) % 5

/** Sets a key of the state, and returns its previous value. */
function swap(state: State, key: string, value: Value): Value {
  const previous = state[key]
  state[key] = value
  return previous
}

const updateWith =
  (wrap: (value: number) => number | Promise<number>, options = {}): Change =>
  ({ store, key, value }, state) => [
    store.json<number>().update(key, (old) => wrap(mixed(old, value)), options),
    (state[key] = mixed(state[key], value)),
  ]

const deleteIn =
  (viewOf: (store: Namespace) => Pick<Namespace, 'delete'>): Change =>
  ({ store, key }, state) => [
    viewOf(store)
      .delete({ from: key, to: null })
      .then(({ count }) => count),
    MODEL_KEYS.filter((each) => each >= key && swap(state, each, undefined) !== undefined).length,
  ]

const CHANGES: Record<string, Change> = {
  put: ({ store, key, value, written }, state) => [
    store.put(key, `${value}`).then((result) => written(result).version === 1),
    swap(state, key, value) === undefined,
  ],
  'put with a TTL': ({ store, key, value, written }, state) => [
    store.put(key, `${value}`, { ttlMs, previous: true }).then((result) => numberIn(written(result).previous)),
    swap(state, key, value),
  ],
  'plain put with a TTL': ({ store, key, value, written }, state) => [
    store.put(key, `${value}`, { ttlMs }).then((result) => written(result).version === 1),
    swap(state, key, value) === undefined,
  ],
  'put if absent': ({ store, key, value }, state) => [
    store.put(key, `${value}`, { ifAbsent: true }).then(
      () => true,
      ({ code }: BalsaError) => code,
    ),
    state[key] === undefined ? swap(state, key, value) === undefined : 'COMPARE_FAILED',
  ],
  delete: ({ store, key }, state) => [store.delete(key).then(({ count }) => count), Number(swap(state, key, undefined) !== undefined)],
  'delete of a range': deleteIn((store) => store),
  'delete of a range in a JSON view': deleteIn((store) => store.json()),
  touch: ({ store, key }, state) => [store.touch(key, ttlMs), state[key] !== undefined],
  increment: ({ store, key, value }, state) => [store.increment(key, value), (state[key] = (state[key] ?? 0) + value)],
  'increment in a window': ({ store, key }, state) => [
    store.increment(key, 1, { windowMs: ttlMs }).then(({ value }) => value),
    (state[key] = (state[key] ?? 0) + 1),
  ],
  transaction({ store, key, other, value }, state) {
    const holds = state[other] === value
    if (!holds) state[key] = value
    const sent = store.transaction({ compare: [{ key: other, value: `${value}` }], failure: [{ type: 'put', key, value: `${value}` }] })
    return [sent.then(({ succeeded }) => succeeded), holds]
  },
  update: updateWith((value) => value),
  'update with a TTL': updateWith((value) => value, { ttlMs }),
  'update whose promise waits for nothing': updateWith((value) => Promise.resolve(value)),
  'update that changes nothing': ({ store, key }, state) => [store.update(key, () => undefined).then(numberIn), state[key]],
  'update that deletes': ({ store, key }, state) => [store.update(key, () => null).then(numberIn), (state[key] = undefined)],
  'update that throws'({ store, key }, state) {
    const refuse = (entry: KeyValue | null): never => {
      throw new Error(`saw ${numberIn(entry)}`)
    }
    return [store.update(key, refuse).catch(({ message }: Error) => message), `saw ${state[key]}`]
  },
  updateMany({ store, key, other, value }, state) {
    const next = ([first, second]: readonly Value[]): Value[] => [
      value > 0 ? mixed(second, value) : undefined,
      value > 1 ? first : undefined,
    ]
    const [first = state[key], second = state[other]] = next([state[key], state[other]])
    Object.assign(state, { [key]: first, [other]: second })
    return [store.json<number>().updateMany([key, other], next), [first, second]]
  },
}

/**
 * The changes of one series. Updates alone form long rounds, and so do those that write, with the plain writes among them. Plain writes
 * alone form batches.
 */
const MIXES = [
  /./,
  /./,
  /^update/,
  /^(update|update with a TTL|update whose.*|put|increment|touch)$/,
  /^(put|plain put with a TTL|delete|increment.*|touch)$/,
]

const listed = (entries: readonly (readonly [string, Value])[]): State =>
  Object.fromEntries([...MODEL_KEYS.map((key) => [key, undefined] as const), ...entries])

const READS: Record<string, (given: Arguments) => Promise<State>> = {
  get: async ({ store, key }) => ({ [key]: numberIn(await store.get(key)) }),
  getWithTtl: async ({ store, key }) => ({ [key]: numberIn(await store.getWithTtl(key)) }),
  async getMany({ store, key, other }) {
    const [first, second] = await store.json<number>().getMany([key, other])
    return { [key]: first, [other]: second }
  },
  range: async ({ store }) => listed((await store.range(ALL)).entries.map((entry) => [entry.keyText(), numberIn(entry)])),
  page: async ({ store }) => listed((await store.json<number>().page()).entries),
}

export interface ModelRun {
  /** An empty namespace. Other clients may rewrite its keys, as long as they keep the values. */
  readonly store: Namespace
  readonly random: SeededRandom
  /** The number of series. A series has up to twelve calls, and starts when the one before it has ended. */
  readonly series: number
  /** Called between some calls, to let time pass and to cause conflicts and faults. */
  readonly disturb: () => Promise<unknown>
  /** False over the etcd API, which keeps no order across keys. */
  readonly ordersKeys?: boolean
}

export async function checkCallOrder({ store, random, series, disturb, ordersKeys = true }: ModelRun): Promise<void> {
  const state = listed([])
  for (let left = series; left > 0; left--) {
    const states = [{ ...state }]
    const made = [JSON.stringify(state)]
    const checks: Promise<void>[] = []
    /** The revisions of each run's puts, in call order. Other calls leave gaps. */
    const runs: number[][] = [[]]
    const only = random.pick(MIXES)
    const changes = Object.entries(CHANGES).filter(([name]) => only.test(name))
    for (let calls = 2 + random.int(11); calls > 0; calls--) {
      const key = random.bool() ? 'b' : random.pick(MODEL_KEYS)
      const [run = [], place] = [runs.at(-1), made.length]
      const written: Arguments['written'] = (result) => ((run[place] = result.revision), result)
      const given = { store, key, other: random.pick(MODEL_KEYS.filter((each) => each !== key)), value: random.int(3), written }
      const note = (name: string): string => (made.push(`${name} (${key}, ${given.other}, ${given.value})`), made.join('\n'))
      if (random.bool(0.3)) {
        const [name, read] = random.pick(Object.entries(READS))
        const [trace, from] = [note(name), states.length - 1]
        const isRight = ([each, value]: [string, Value]): boolean => states.slice(from).some((later) => later[each] === value)
        checks.push(read(given).then((found) => ok(Object.entries(found).every(isRight), `${trace} read ${JSON.stringify(found)}`)))
      } else {
        const [name, change] = random.pick(changes)
        const [trace, [result, expected]] = [note(name), change(given, state)]
        states.push({ ...state })
        checks.push(result.then((actual) => deepStrictEqual(actual, expected, `${trace} returned ${JSON.stringify(actual)}`)))
      }
      checks.at(-1)?.catch(() => undefined)
      if (!random.bool(0.3)) continue
      await disturb()
      runs.push([])
    }
    await Promise.all([...checks, disturb()])
    for (const revisions of ordersKeys ? runs.map((run) => Object.values(run)) : []) {
      const ascending = revisions.toSorted((a, b) => a - b)
      deepStrictEqual(revisions, ascending, `${made.join('\n')} wrote in one run at ${revisions.join()}`)
    }
  }
  deepStrictEqual(listed((await store.json<number>().page()).entries), state)
}
