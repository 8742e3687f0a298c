/** What waits for what. tests/call-order-model.ts checks the results of random calls. */
import process from 'node:process'
import { decodeCommand } from '@balsa/machine/internal'
import { type BalsaError, SeededRandom } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { ROUND_TRIP_MS, rivalStores } from '../../store/rival-stores.test-support.js'
import type { Store } from '../store.js'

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

  it('waits for the revocation of any lease', async () => {
    const { store, clock, roundTrips } = await setup()
    const { id } = await clock.settled(store.grantLease(60_000))
    expect(await roundTrips(store.revokeLease(id), store.get('k'))).toEqual([1, 2])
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

describe('updates and plain writes in turn', () => {
  const addOne = (sum = 0): number => sum + 1
  const times = <T>(length: number, make: (at: number) => T[]): T[] => Array.from({ length }, (_, at) => make(at)).flat()

  it.each<[string, (store: Store) => Promise<unknown>, string]>([
    ['increment', (store) => store.increment('k', 10), '220'],
    ['put', (store) => store.put('k', '7', { ttlMs: 60_000 }), '7'],
    ['put if absent', (store) => codeOf(store.put('k', '7', { ifAbsent: true })), '20'],
    ['append', (store) => store.append('k', ''), '20'],
    ['touch', (store) => store.touch('k', 60_000), '20'],
    ['delete', (store) => store.delete('k'), 'undefined'],
  ])('share one read and two round trips: %s', async (_name, write, last) => {
    const { store, roundTrips, read } = await setup()
    const ends = await roundTrips(...times(20, () => [store.json<number>().update('k', addOne), write(store)]))
    expect([Math.max(...ends), `${await read()}`]).toEqual([3, last])
  })

  it('take no longer for 300 keys than for three, if each update follows a put', async () => {
    const { store, roundTrips, read } = await setup()
    const calls = (key: string) => [store.put(key, '1'), store.json<number>().update(key, addOne), store.append(key, '0')]
    const few = await roundTrips(...times(3, (at) => calls(`few/${at}`)))
    const many = await roundTrips(...times(300, (at) => calls(`many/${at}`)))
    expect([Math.max(...many), await read('many/299')]).toEqual([Math.max(...few), '20'])
  })

  it('show a function a held increment once, whenever that is sent', async () => {
    const { store, clock, sleep } = await setup()
    const seen: unknown[] = []
    for (let delayMs = 0; delayMs < 4 * ROUND_TRIP_MS; delayMs++) {
      const key = `k/${delayMs}`
      const earlier = [store.update('a', () => ''), store.put('a', ''), store.increment(key)]
      await clock.settled(Promise.all([...earlier, sleep(delayMs).then(() => store.json().update(key, (value) => seen.push(value)))]))
    }
    expect(seen).toEqual(times(4 * ROUND_TRIP_MS, () => [1]))
  })

  it('keep their order through a conflict, and so do the writes of other keys among them', async () => {
    const { store, rival, clock, read } = await setup()
    const add = (letter: string) => store.update('k', (entry) => `${entry?.text()}${letter}`)
    clock.setTimer(1.5 * ROUND_TRIP_MS, () => void rival.put('k', '-'))
    const calls = times<Promise<{ revision: number } | null>>(3, (at) => [add('u'), store.append('k', 'w'), store.append('log', `${at}`)])
    const revisions = (await clock.settled(Promise.all(calls))).map((result) => Number(result?.revision))
    expect([await read(), await read('log')]).toEqual(['-uwuwuw', '012'])
    expect(revisions.filter((_, at) => at % 3 > 0)).toEqual(revisions.filter((_, at) => at % 3 > 0).toSorted((a, b) => a - b))
  })

  it("keep the order of the plain writes if only another key's update must be repeated", async () => {
    const { store, rival, clock, read } = await setup()
    const add = (key: string) => [store.update(key, (entry) => `${entry?.text() ?? ''}u`), store.append(key, 'w'), store.append('log', key)]
    clock.setTimer(1.5 * ROUND_TRIP_MS, () => void rival.put('a', '-'))
    await clock.settled(Promise.all([...'ababab'].flatMap(add)))
    expect([await read('a'), await read('b'), await read('log')]).toEqual(['-uwuwuw', 'uwuwuw', 'ababab'])
  })

  it('keep a transaction behind the updates of all its keys, if only one of them must be repeated', async () => {
    const { store, rival, clock, read } = await setup()
    const add = (key: string) => store.update(key, (entry) => `${entry?.text() ?? ''}u`)
    clock.setTimer(1.5 * ROUND_TRIP_MS, () => void rival.put('b', '-'))
    const both = () => store.transaction({ success: ['a', 'b'].map((key) => ({ type: 'append', key, value: 'w' })) })
    await clock.settled(Promise.all([add('b'), add('a'), both(), add('a')]))
    expect([await read('a'), await read('b')]).toEqual(['uwu', '-uw'])
  })

  it('go on behind an update that fails, and without a write that is aborted', async () => {
    const { store, clock, read } = await setup()
    const abort = new AbortController()
    const add = (letter: string, options = {}) => store.update('k', (entry) => `${entry?.text() ?? ''}${letter}`, options)
    const fence = { key: Uint8Array.of(1), createRevision: 1 }
    const calls = [add('a', { fence }), store.append('k', 'b'), add('c'), store.append('k', 'd', { signal: abort.signal }), add('e')]
    clock.setTimer(ROUND_TRIP_MS / 2, () => abort.abort())
    const codes = await clock.settled(Promise.all(calls.map(codeOf)))
    expect([codes[0], codes[3], await read()]).toEqual(['FENCED', 'ABORTED', 'bce'])
  })

  it.each(['k', 'another'])('do not make a conflict repeat a long run of other writes before an update of %s', async (key) => {
    const { store, rival, clock, proposals } = await setup()
    clock.setTimer(1.5 * ROUND_TRIP_MS, () => void rival.put('k', '0'))
    const [add, before] = [(name = 'k') => store.json<number>().update(name, addOne), proposals.length]
    const calls = [add(), store.put('k', '1'), ...times(200, (at) => [store.put(`other/${at}`, '')]), store.put(key, '2'), add(key)]
    await clock.settled(Promise.all(calls))
    const commands = proposals.slice(before).map(decodeCommand)
    const writes = commands.reduce((sum, command) => sum + (command.type === 'batch' ? command.writes.length : 1), 0)
    // The rival's put, and the first update's second attempt.
    expect(writes).toBe(calls.length + 2)
  })

  it('give a function that changes nothing the stored entry', async () => {
    const { store, clock } = await setup()
    const [, { revision }, entry] = await clock.settled(
      Promise.all([store.update('k', () => 'a'), store.put('k', 'b'), store.update('k', () => undefined)]),
    )
    expect([entry?.text(), entry?.modRevision]).toEqual(['b', revision])
  })
})

it('an update waits for a held transaction that compares its key', async () => {
  const { store, clock } = await setup()
  const ifMissing = () => store.transaction({ compare: [{ key: 'k', version: 0 }], success: [{ type: 'put', key: 'a', value: '' }] })
  const [, { succeeded }] = await clock.settled(Promise.all([store.update('a', () => ''), ifMissing(), store.update('k', () => '')]))
  expect(succeeded).toBe(true)
})

it("an update waits for the revocation of its key's lease, and for no other", async () => {
  const { store, clock, roundTrips } = await setup()
  const [own, other] = await clock.settled(Promise.all([store.grantLease(60_000), store.grantLease(60_000)]))
  await clock.settled(store.put('k', '', { lease: own.id }))
  expect(
    await roundTrips(
      store.revokeLease(other.id),
      store.update('free', () => ''),
    ),
  ).toEqual([1, 2])
  const look = () => store.update('k', () => undefined)
  const [before, , after] = await clock.settled(Promise.all([look(), store.revokeLease(own.id), look()]))
  expect([before?.lease, after]).toEqual([own.id, null])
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

it('an addition that waits for its group holds up no other group', async () => {
  const { store, roundTrips } = await setup()
  const queue = store.queue('q')
  const fill = (group: string) => Promise.all([{}, { deadlineMs: 5000 }, {}].map((options) => queue.add(0, { ...options, group })))
  const [alone] = await roundTrips(fill('first'))
  expect(await roundTrips(...[...'abc'].map(fill))).toEqual([alone, alone, alone])
})

describe("a queue's calls keep their order", () => {
  const [batched, unbatched] = [{}, { deadlineMs: 5000 }]

  it.each([
    [batched, unbatched],
    [unbatched, batched],
  ])('if an addition with %j precedes one with %j, behind a backlog', async (first, second) => {
    const { store, clock } = await setup()
    const queue = store.queue<string>('q')
    const backlog = Array.from({ length: 70 }, () => queue.add('', first))
    const added = [first, second].flatMap((options, at) => [
      queue.add('', { ...options, once: 'x' }),
      queue.add(`${at}`, { ...options, group: 'g' }),
    ])
    const [a, g0, b, g1] = await clock.settled(Promise.all([...added, ...backlog]))
    const [zero, one] = await clock.settled(store.getMany([g0, g1].map((job) => `_jobs/1/q/job/${job?.id}`)))
    expect([a?.added, b?.added]).toEqual([true, false])
    expect(zero?.createRevision).toBeLessThan(Number(one?.createRevision))
  })

  it.each([batched, unbatched])('if a dead job is retried among additions to its group with %j', async (options) => {
    const { store, clock, sleep } = await setup()
    const queue = store.queue<string>('q', { attempts: 1 })
    const failing = queue.work(() => Promise.reject(new Error('no')), { onError: () => undefined })
    const { id } = await clock.settled(queue.add('retried', { group: 'g' }))
    await clock.settled(sleep(1000).then(() => failing.close()))
    const backlog = Array.from({ length: 140 }, () => queue.add('', options))
    const add = (data: string) => queue.add(data, { ...options, group: 'g' })
    const [before, , after] = await clock.settled(Promise.all([add('before'), queue.retry(id), add('after'), ...backlog]))
    const stored = await clock.settled(store.getMany([before.id, id, after.id].map((job) => `_jobs/1/q/job/${job}`)))
    const [first = 0, second = 0, third = 0] = stored.map((entry) => entry?.createRevision)
    expect([0 < first, first < second, second < third]).toEqual([true, true, true])
  })

  it.each([{ replace: true }, {}])('if a job is cancelled by its id after an addition with its key and %j', async (options) => {
    const { store, clock } = await setup()
    const queue = store.queue<string>('q')
    const { id } = await clock.settled(queue.add('old', { once: 'x' }))
    const backlog = Array.from({ length: 200 }, () => queue.add(''))
    const [{ added }, isCancelled] = await clock.settled(
      Promise.all([queue.add('new', { once: 'x', ...options }), queue.cancel(id), ...backlog]),
    )
    expect([added, isCancelled]).toEqual(options.replace ? [true, false] : [false, true])
  })
})

it('a lock is released after an earlier update with its fence', async () => {
  const { store, clock, read } = await setup()
  const held = await clock.settled(store.lock('printer'))
  await clock.settled(Promise.all([store.update('k', () => 'a', { fence: held.fence }), held.release()]))
  expect(await read()).toBe('a')
})

it("the lease of a fence's key is revoked after an earlier update with that fence", async () => {
  const { store, clock, read } = await setup()
  const { id } = await clock.settled(store.grantLease(60_000))
  const { revision } = await clock.settled(store.put('f', '', { lease: id }))
  const fence = { key: new TextEncoder().encode('f'), createRevision: revision }
  const updates = [1, 2].map(() => store.update('k', (entry) => `${entry?.version}`, { fence }))
  await clock.settled(Promise.all([...updates, store.revokeLease(id)]))
  expect([await read(), await read('f')]).toEqual(['1', undefined])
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

it('an update that changes nothing does not run again after later calls, if the write before it is aborted in flight', async () => {
  const { store, clock, read } = await setup()
  const abort = new AbortController()
  clock.setTimer(1.5 * ROUND_TRIP_MS, () => abort.abort())
  const [code] = await clock.settled(
    Promise.all([
      codeOf(store.updateMany(['k', 'other'], () => [undefined, ''], { signal: abort.signal })),
      store.update('k', () => null),
      store.update('k', () => 'a'),
      store.append('k', 'b'),
      store.update('k', (entry) => `${entry?.text()}c`),
    ]),
  )
  expect([code, await read()]).toEqual(['OUTCOME_UNKNOWN', 'abc'])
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
