import { expect, it } from 'vitest'
import { ROUND_TRIP_MS, rivalStores } from '../../store/rival-stores.test-support.js'
import type { KeyValue } from '../store-types.js'
import type { Namespace, Updater } from '../store.js'

async function setup() {
  const stores = await rivalStores()
  const { clock, store, rival } = stores

  /** Makes the key busy, with the value '1'. The calls that `enqueue` makes then form a round with the update that wrote it. */
  async function behind<Result>(enqueue: () => Promise<Result>[], view: Namespace = store, key = 'k') {
    let runs = 0
    const first = view.update('k', async () => (runs++ === 0 && (await rival.put(key, '0')), '1'))
    const calls = new Promise<Promise<Result>[]>((resolve) => {
      // The first attempt has failed by the next iteration after two round trips.
      clock.setTimer(2 * ROUND_TRIP_MS + 1, () => resolve(enqueue()))
    })
    const outcomes = await clock.settled(calls.then((made) => Promise.allSettled(made)))
    await first
    return outcomes.map((outcome) => (outcome.status === 'fulfilled' ? outcome.value : (outcome.reason as Error)))
  }
  return { ...stores, behind }
}

const add =
  (text: string): Updater =>
  (entry) =>
    `${entry?.text() ?? '-'}${text}`
const texts = (outcomes: readonly unknown[]) =>
  outcomes.map((one) => (one instanceof Error ? one.message : (one as KeyValue | null)?.text()))

it('waiting updates share one read and one round trip, and each has its own result and revision', async () => {
  const { clock, store, behind } = await setup()
  const startMs = clock.now()
  const entries = (await behind(() => [...'abcdef'].map((letter) => store.update('k', add(letter))))) as KeyValue[]
  expect(texts(entries)).toEqual(['1a', '1ab', '1abc', '1abcd', '1abcde', '1abcdef'])
  expect(clock.now() - startMs).toBeLessThan(7 * ROUND_TRIP_MS)
  for (const { modRevision, version, value } of entries)
    expect(await clock.settled(store.get('k', { revision: modRevision }))).toMatchObject({ modRevision, version, value })
})

it.each(['', 'n/'])('a function that reads revisions gets the real ones (namespace "%s")', async (prefix) => {
  const { store, behind } = await setup()
  const view = prefix === '' ? store : store.namespace(prefix)
  const revision: Updater = (entry) => `${entry?.modRevision} ${entry?.version}`
  const calls = () => [view.update('k', add('a')), view.update('k', revision), view.update('k', (entry) => JSON.stringify(entry))]
  const [a, b, c] = (await behind(calls, view, `${prefix}k`)) as KeyValue[]
  expect(b?.text()).toBe(`${a?.modRevision} ${a?.version}`)
  expect(c?.json()).toMatchObject({ key: 'k', modRevision: b?.modRevision })
})

it('a function that leaves the key, or throws, has seen a stored value', async () => {
  const { store, rival, behind, read } = await setup()
  let runs = 0
  const outrun: Updater = async (entry) => (runs++ === 0 && (await rival.put('k', 'rival')), `${entry?.text()}a`)
  const refuse: Updater = (entry) => Promise.reject(new Error(`saw ${entry?.text()}`))
  const calls = () => [
    store.update('k', outrun),
    store.update('k', () => undefined),
    store.update('k', refuse),
    store.update('k', add('b')),
  ]
  expect(texts(await behind(calls))).toEqual(['rivala', 'rivala', 'saw rivala', 'rivalab'])
  expect(await read()).toBe('rivalab')
})

it('an entry that a function has kept has its real revisions afterwards', async () => {
  const { store, behind } = await setup()
  const view = store.namespace('n/')
  const kept: (KeyValue | null)[] = []
  const calls = () => [view.update('k', add('a')), view.update('k', (entry) => (kept.push(entry), 'b'))]
  const [a, b] = (await behind(calls, view, 'n/k')) as KeyValue[]
  expect(kept.map((entry) => entry?.toJSON())).toEqual([{ ...a?.toJSON(), revision: Number(b?.modRevision) - 1 }])
})

it('a function that reads other keys sees the writes of the updates before it', async () => {
  const { store, rival, behind, read } = await setup()
  const guarded = () =>
    store.updateMany(['k'], async ([guard], transaction) => {
      transaction.add({ type: 'put', key: 'x', value: `${(await rival.get('x'))?.text() ?? ''}*` })
      return [`${guard?.text()}*`]
    })
  await behind(() => [guarded(), guarded(), guarded()])
  expect([await read(), await read('x')]).toEqual(['1***', '***'])
})

it('no result is stored that was computed from a write that failed', async () => {
  const { store, behind, read } = await setup()
  const fence = { key: Uint8Array.of(1), createRevision: 1 }
  const calls = () => [store.update('k', add('a')), store.update('k', add('b'), { fence }), store.update('k', add('c'))]
  expect(await behind(calls)).toMatchObject([{}, { code: 'FENCED' }, {}])
  expect(await read()).toBe('1ac')
})

it('a missing key does not pass for a predicted empty value', async () => {
  const { store, rival, behind, read } = await setup()
  let runs = 0
  const empty: Updater = async (entry) => (runs++ === 0 && (await rival.delete('k')), entry === null ? undefined : '')
  await behind(() => [store.update('k', empty), store.update('k', add('a'), { ttlMs: 60_000 })])
  expect(await read()).toBe('-a')
})

it('deletes and TTLs carry over to the next function', async () => {
  const { store, behind, read, clock } = await setup()
  const calls = () => [store.update('k', () => null), store.update('k', add('a'), { ttlMs: 1000 }), store.update('k', add('b'))]
  const [deleted, created, kept] = (await behind(calls)) as (KeyValue | null)[]
  expect([deleted, created?.text(), created?.version, kept?.text(), kept?.lease]).toEqual([null, '-a', 1, '-ab', created?.lease])
  await clock.advanceAsync(1000)
  await clock.settled(store.put('tick', ''))
  expect(await read()).toBeUndefined()
})

it('a function may change the bytes of its entry', async () => {
  const { store, behind } = await setup()
  const bump: Updater = (entry) => entry?.value.fill(Number(entry.value[0]) + 1)
  expect(texts(await behind(() => [1, 2, 3].map(() => store.update('k', bump))))).toEqual(['2', '3', '4'])
})

it('large values work, although a transaction cannot repeat them', async () => {
  const { store, behind, read } = await setup()
  await behind(() => [store.update('k', () => 'x'.repeat(1_000_000)), store.update('k', add('a'))])
  expect(await read()).toHaveLength(1_000_001)
})

it('an update whose other key cannot be read fails alone', async () => {
  const { store, behind, read, hidden } = await setup()
  hidden.add('secret')
  const calls = () => [store.update('k', add('a')), store.updateMany(['k', 'secret'], () => ['x', 'x']), store.update('k', add('b'))]
  expect(await behind<unknown>(calls)).toMatchObject([{}, { code: 'INVALID' }, {}])
  expect(await read()).toBe('1ab')
})

it('an update that hangs or is aborted ends without an effect, and the others go on', async () => {
  const { store, behind, read } = await setup()
  const abort = new AbortController()
  const calls = () => [
    store.update('k', () => new Promise<never>(() => undefined), { deadlineMs: 500 }),
    store.update('k', (entry) => (abort.abort(), add('a')(entry))),
    store.update('k', add('b'), { signal: abort.signal }),
    store.update('k', add('c')),
  ]
  expect(await behind(calls)).toMatchObject([{ code: 'DEADLINE' }, {}, { code: 'ABORTED' }, {}])
  expect(await read()).toBe('1ac')
})

it('updates of overlapping keys, listed in any order, all finish', async () => {
  const { store, clock } = await setup()
  const json = store.json<number>()
  const pairs = Array.from({ length: 60 }, (_, at) => [`a${at % 3}`, `a${(at + 1 + (at % 2)) % 3}`])
  await clock.settled(Promise.all(pairs.map((keys) => json.updateMany(keys, ([from = 0, to = 0]) => [from + 1, to + 1]))))
  expect(await clock.settled(json.getMany(['a0', 'a1', 'a2']))).toEqual([40, 40, 40])
})

it('large documents beside a busy key are read once each', async () => {
  const { store, rival, clock, queries, read } = await setup()
  const ids = Array.from({ length: 10 }, (_, at) => `doc/${at}`)
  await clock.settled(Promise.all(ids.map((id) => rival.put(id, 'x'.repeat(70_000)))))
  await clock.settled(Promise.all(ids.map((id) => store.updateMany(['k', id], ([k, doc]) => [`${k?.text() ?? ''}*`, `${doc?.text()}!`]))))
  expect([queries.join().match(/doc\//g)?.length, await read()]).toEqual([10, '*'.repeat(10)])
})

it('a line whose rounds end early reads few keys in advance', async () => {
  const { store, clock, queries } = await setup()
  const sell = (at: number) => store.updateMany(['k', `doc/${at}`], () => (at % 2 === 0 ? ['', ''] : undefined))
  await clock.settled(Promise.all(Array.from({ length: 60 }, (_, at) => sell(at))))
  expect(queries.join().match(/doc\//g)?.length).toBeLessThanOrEqual(3 * 60)
})

it.each([2, 3, 10])('if one function in %i waits, the line loses at most one of them to one update at a time', async (period) => {
  const { store, clock, sleep, read } = await setup()
  const startMs = clock.now()
  const update = (at: number) => store.json<number>().update('k', async (sum = 0) => (at % period === 0 && (await sleep(200)), sum + 1))
  await clock.settled(Promise.all(Array.from({ length: 60 }, (_, at) => update(at))))
  expect(clock.now() - startMs).toBeLessThanOrEqual(60 * 2 * ROUND_TRIP_MS + (60 / period + 1) * 200)
  expect(await read()).toBe('60')
})

it('functions that wait run side by side while they leave the busy key alone, and still see its changes', async () => {
  const { store, clock, sleep } = await setup()
  const copy = (at: number) =>
    store.json<number>().updateMany(['k', `doc/${at}`], async ([k = 0]) => (await sleep(500), [at === 50 ? 1 : undefined, k]))
  const results = await clock.settled(Promise.all(Array.from({ length: 100 }, (_, at) => copy(at))))
  expect(results.map(([, doc]) => doc)).toEqual(results.map((_, at) => Number(at > 50)))
})

it.each([
  [10, [8, 8]],
  [50_000, [8, 1, 2, 4, 1]],
])('through a conflict, the rounds of 8 updates with documents of %i bytes have the sizes %j', async (bytes, sizes) => {
  const { store, rival, clock, queries } = await setup()
  clock.setTimer(1.5 * ROUND_TRIP_MS, () => void rival.put('k', 'rival'))
  await clock.settled(
    Promise.all(Array.from({ length: 8 }, (_, at) => store.updateMany(['k', `doc/${at}`], () => ['', 'x'.repeat(bytes)]))),
  )
  expect(queries.map((query) => query.match(/doc\//g)?.length)).toEqual(sizes)
})
