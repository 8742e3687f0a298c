/** What waits for what. tests/call-order-model.ts checks the results of random calls. */
import process from 'node:process'
import { type BalsaError, SeededRandom } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { ROUND_TRIP_MS, rivalStores } from '../../store/rival-stores.test-support.js'

const never = (): Promise<never> => new Promise(() => undefined)
const codeOf = (call: Promise<unknown>): Promise<unknown> => call.then(String, ({ code }: BalsaError) => code)

/** Also has `roundTrips`, which says when each call ends. */
async function setup(options = {}) {
  const stores = await rivalStores(options)
  const { clock } = stores
  const roundTrips = (...calls: Promise<unknown>[]): Promise<number[]> => {
    const startMs = clock.now()
    return clock.settled(Promise.all(calls.map((call) => call.then(() => (clock.now() - startMs) / ROUND_TRIP_MS))))
  }
  return { ...stores, roundTrips }
}

describe('a read', () => {
  it('waits only for the writes that can affect it, and no write waits for it', async () => {
    const { store, clock, roundTrips } = await setup()
    const held = await clock.settled(store.lock('printer'))
    const writes = [store.put('a/1', ''), store.delete({ prefix: 'b/' }), held.release()]
    const affected = [store.get('a/1'), store.range({ prefix: 'a/' }), store.get('b/1'), store.range({ from: 'b/5', to: null })]
    const free = [
      store.get('a/2'),
      store.range({ prefix: 'c/' }),
      store.get('a/1', { consistency: 'stale' }),
      store.get('a/1', { revision: 2 }),
    ]
    expect(await roundTrips(...writes, ...affected, ...free, store.put('a/1', ''))).toEqual([1, 1, 1, 2, 2, 2, 2, 1, 1, 1, 1, 1])
  })

  it('of more keys than one request holds sees an update of the last key', async () => {
    const { store, clock } = await setup()
    const keys = Array.from({ length: 300 }, (_, at) => `k${at}`)
    void store.update('k299', () => 'new')
    expect((await clock.settled(store.getMany(keys))).at(-1)?.text()).toBe('new')
  })

  it('says at its deadline what it waited for', async () => {
    const { store, clock } = await setup()
    void store.put('k', '')
    await expect(clock.settled(store.get('k', { deadlineMs: 5 }))).rejects.toThrow('earlier calls of its store')
  })
})

describe('a write behind an update', () => {
  it('stays ahead of later writes of other keys', async () => {
    const { store, clock } = await setup()
    const calls = [store.update('a', () => ''), store.put('a', ''), store.put('b', '')]
    const revisions = (await clock.settled(Promise.all(calls))).map((result) => Number(result?.revision))
    expect(revisions).toEqual(revisions.toSorted((a, b) => a - b))
  })

  it('holds up no update of another key', async () => {
    const { store, roundTrips } = await setup()
    const pairs = [...'abc'].flatMap((key) => [store.update(key, () => ''), store.touch(key, 60_000)])
    expect(await roundTrips(...pairs)).toEqual([2, 3, 2, 3, 2, 3])
  })

  it('has no effect if it ends while it waits, and holds up nothing afterwards', async () => {
    const { store, roundTrips, read } = await setup()
    const calls = [store.update('k', () => 'a'), codeOf(store.put('k', 'b', { deadlineMs: 5 })), store.put('other', '')]
    expect([await roundTrips(...calls), await calls[1], await read()]).toEqual([[2, 0.5, 1.5], 'DEADLINE', 'a'])
  })

  it('counts against the limit on calls, but leaves room for that update', async () => {
    const { store, clock, read } = await setup({ maxCalls: 2 })
    const calls = [store.update('k', () => 'a'), ...[...'bcd'].map((letter) => store.append('k', letter))]
    expect([(await clock.settled(Promise.all(calls.map(codeOf)))).at(-1), await read()]).toEqual(['OVERLOADED', 'abc'])
  })

  it('is finished by a closing store, which refuses new updates and those whose functions hang', async () => {
    const { store, clock, read } = await setup()
    const calls = [
      store.update('hung', never),
      store.update('k', () => 'a'),
      store.append('k', 'b'),
      store.close(),
      store.update('k', never),
    ]
    const codes = await clock.settled(Promise.all(calls.map(codeOf)))
    expect([codes[0], codes[4], await read()]).toEqual(['STOPPED', 'STOPPED', 'ab'])
  })
})

it("a revocation waits for the updates of its lease's keys, and for others only until they have read", async () => {
  const { store, clock, read, roundTrips } = await setup()
  const [own, other] = await clock.settled(Promise.all([store.grantLease(60_000), store.grantLease(60_000)]))
  await clock.settled(store.put('k', '', { lease: own.id }))
  const updates = () => Promise.all([1, 2, 3].map(() => store.update('k', (entry) => `${entry?.version}`)))
  expect(await roundTrips(updates(), store.revokeLease(other.id))).toEqual([4, 2])
  expect([await roundTrips(updates(), store.revokeLease(own.id)), await read()]).toEqual([[4, 5], undefined])
})

it('cancellations and additions of different jobs take no longer together than one pair', async () => {
  const { store, clock, roundTrips } = await setup()
  const queue = store.queue('q')
  const [first, ...others] = await clock.settled(Promise.all([1, 2, 3, 4].map((data) => queue.add(data))))
  const pair = (id = '') => Promise.all([queue.cancel(id), queue.add(0, { once: id })])
  const [alone] = await roundTrips(pair(first?.id))
  expect(await roundTrips(...others.map(({ id }) => pair(id)))).toEqual([alone, alone, alone])
})

it('a lock is released after an earlier update with its fence', async () => {
  const { store, clock, read } = await setup()
  const held = await clock.settled(store.lock('printer'))
  await clock.settled(Promise.all([store.update('k', () => 'a', { fence: held.fence }), held.release()]))
  expect(await read()).toBe('a')
})

it('an increment that the stored value refuses is not applied after a later put', async () => {
  const { store, clock, read } = await setup()
  const [, code] = await clock.settled(Promise.all([store.put('k', 'text'), codeOf(store.increment('k')), store.put('k', '5')]))
  expect([code, await read()]).toEqual(['INVALID', '5'])
})

it('an update does not pass one that must be repeated, although another client has written the same value', async () => {
  const { store, rival, clock, read } = await setup()
  clock.setTimer(1.5 * ROUND_TRIP_MS, () => void rival.put('k', 'running'))
  await clock.settled(Promise.all([store.update('k', () => 'running'), store.update('k', () => 'done')]))
  expect(await read()).toBe('done')
})

describe('a function that waits', () => {
  it('holds up no read and no write, nor do the updates behind it', async () => {
    const { store, roundTrips, sleep, clock, read } = await setup()
    const updates = [store.update('a', () => sleep(1000).then(() => 'slow')), store.updateMany(['a', 'b'], ([a]) => [undefined, a?.value])]
    expect(await roundTrips(store.get('a'), store.get('b'), store.put('a', ''), store.put('b', ''))).toEqual([2, 2, 2, 2])
    await clock.settled(Promise.all(updates))
    expect(await read('b')).toBe('slow')
  })

  it('keeps its place for half the deadline of an update behind it, for which it may be waiting', async () => {
    const { store, clock, read, roundTrips } = await setup()
    const held = await clock.settled(store.lock('printer'))
    const first = store.update('k', async (entry) => (await (await store.lock('printer')).release(), `${entry?.text()}b`))
    const second = store.update('k', () => 'a', { deadlineMs: 1000 })
    const [passedAfter] = await roundTrips(
      second,
      first,
      second.then(() => held.release()),
    )
    expect([passedAfter, await read()]).toEqual([53, 'ab'])
  })

  it('is passed together with other functions that hang', async () => {
    const { store, clock } = await setup()
    for (let at = 0; at < 3; at++) void codeOf(store.update('k', never))
    expect((await clock.settled(store.update('k', () => 'a')))?.text()).toBe('a')
  })

  it('is not passed by functions that wait as long', async () => {
    const { store, clock, sleep } = await setup()
    const fill = (at: number) => store.json<number>().update('k', (value) => value ?? sleep(6000).then(() => at))
    expect(await clock.settled(Promise.all([1, 2, 3].map(fill)))).toEqual([1, 1, 1])
  })

  it('and only reads a shared key costs the updates behind it no deadline', async () => {
    const { store, clock, sleep } = await setup()
    const price = (at: number) => store.updateMany(['rates', `item/${at}`], async () => (await sleep(4000), [undefined, '']))
    const calls = Array.from({ length: 30 }, (_, at) => sleep(300 * at).then(() => price(at)))
    expect(await clock.settled(Promise.all(calls))).toHaveLength(30)
  })

  const seeds = process.env['BALSA_SEED']?.split(',').map(Number) ?? [1, 2, 3, 4]
  it.each(seeds)('may await any call: all calls end, and each counts once (BALSA_SEED=%i)', async (seed) => {
    const { store, rival, clock, sleep } = await setup({ deadlineMs: Infinity })
    const random = new SeededRandom(seed)
    const json = store.json<number>()
    const expected: Record<string, number> = { a: 0, b: 0, c: 0 }
    const call = (depth: number): Promise<unknown> => {
      const keys = random.pick<string[]>([['a'], ['b'], ['c'], ['a', 'b'], ['c', 'b'], ['c', 'a']])
      if (random.bool(0.2)) return json.getMany(keys)
      const by = random.int(3)
      for (const key of keys) expected[key] = Number(expected[key]) + by
      if (random.bool(0.3)) return Promise.all(keys.map((key) => random.pick([store, rival]).increment(key, by)))
      const add = (values: readonly (number | undefined)[]) => (by === 0 ? undefined : values.map((value = 0) => value + by))
      if (depth === 2 || random.bool()) return json.updateMany(keys, add)
      let inner: Promise<unknown> | undefined
      return json.updateMany(keys, async (values) => {
        if (random.bool(0.3)) await sleep(random.int(30))
        await (inner ??= call(depth + 1))
        return add(values)
      })
    }
    await clock.settled(Promise.all(Array.from({ length: 40 }, () => sleep(random.int(300)).then(() => call(0)))), 600_000)
    expect(await clock.settled(json.getMany(Object.keys(expected)))).toEqual(Object.values(expected))
  })
})
