/** Which calls pass a write that waits for a busy key. */
import process from 'node:process'
import { SeededRandom } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { ROUND_TRIP_MS, rivalStores } from '../../store/rival-stores.test-support.js'
import type { KeyValue } from '../store-types.js'

const BUSY_MS = 1000
/** A call that ends after this many round trips has waited for the busy key. */
const WAITED = BUSY_MS / ROUND_TRIP_MS

const add = (text: string) => (entry: KeyValue | null) => `${entry?.text() ?? ''}${text}`

/** Ends the synchronous run of code, so that the next call stands for another request's. */
const nextRun = (): Promise<void> => Promise.resolve()

async function setup(options = {}) {
  const stores = await rivalStores(options)
  const { clock, rival } = stores
  /** Makes the store's updates of the key lose, by appending dots to it. */
  const contend = (key: string, forMs = BUSY_MS): void => {
    for (let atMs = 1; atMs < forMs; atMs += ROUND_TRIP_MS - 1) clock.setTimer(atMs, () => void rival.append(key, '.'))
  }
  const longest = async (...calls: Promise<unknown>[]): Promise<number> => {
    const startMs = clock.now()
    await clock.settled(Promise.all(calls))
    return (clock.now() - startMs) / ROUND_TRIP_MS
  }
  const text = async (key: string) => (await clock.settled(stores.store.get(key)))?.text().replaceAll('.', '')
  return { ...stores, contend, longest, text }
}

describe('while an update keeps losing', () => {
  it('calls on other keys pass the writes behind it, at once during its back-offs', async () => {
    const { store, clock, contend, longest, text } = await setup()
    const { id } = await clock.settled(store.grantLease(60_000))
    contend('k')
    void store.update('k', add('a'))
    void store.append('k', 'b')
    await nextRun()
    expect(
      await longest(store.put('j', ''), store.lock('printer'), store.queue('q').add(1), store.revokeLease(id), store.get('i')),
    ).toBeLessThan(8)
    for (const letter of 'cdefg') {
      await clock.advanceAsync(100)
      void store.append('k', letter)
      await nextRun()
      expect(await longest(store.put('j', ''))).toBeCloseTo(1)
    }
    expect(await text('k')).toBe('abcdefg')
  })

  it('nothing passes them with strictOrder', async () => {
    const { store, clock, contend } = await setup({ strictOrder: true })
    contend('k')
    const calls = [store.update('k', add('a')), store.put('k', ''), nextRun().then(() => store.put('j', ''))] as const
    const [, first, second] = await clock.settled(Promise.all(calls))
    expect(first.revision).toBeLessThan(second.revision)
  })

  it('the writes of one synchronous run keep their order, and hold up no later write to another key', async () => {
    const { store, clock, contend, longest } = await setup()
    contend('k')
    void store.update('k', add('a'))
    const run = Promise.all(['k', 'x', 'y'].map((key) => store.put(key, '')))
    await nextRun()
    expect(await longest(store.put('j', ''))).toBeLessThan(8)
    const revisions = (await clock.settled(run)).map(({ revision }) => revision)
    expect(revisions).toEqual(revisions.toSorted((a, b) => a - b))
  })

  it('a write still waits for its run when the write between them has timed out', async () => {
    const { store, clock, contend } = await setup()
    contend('k')
    void store.update('k', add('a'))
    const calls = [store.put('k', ''), store.put('x', '', { deadlineMs: 200 }).catch(() => null), store.put('y', '')] as const
    const [first, between, last] = await clock.settled(Promise.all(calls))
    expect(between).toBeNull()
    expect(first.revision).toBeLessThan(last.revision)
  })

  it('the other keys of a stuck transaction keep their order, and hold up no third key', async () => {
    const { store, contend, longest, text } = await setup()
    contend('k')
    void store.update('k', add('a'))
    void store.transaction({ success: ['k', 'x'].map((key) => ({ type: 'append', key, value: 'b' })) })
    void store.append('x', 'c')
    void store.updateMany(['x', 'y'], (entries) => entries.map(add('d')))
    void store.append('y', 'e')
    await nextRun()
    expect(await longest(store.put('j', ''))).toBeLessThan(8)
    expect([await text('k'), await text('x'), await text('y')]).toEqual(['ab', 'bcd', 'de'])
  })

  it('a second busy key does not wait for the first', async () => {
    const { store, contend, longest } = await setup()
    contend('k')
    contend('j', 100)
    const pair = (key: string) => Promise.all([store.update(key, add('a')), store.append(key, 'b')])
    void pair('k')
    await nextRun()
    expect(await longest(pair('j'))).toBeLessThan(WAITED / 2)
  })

  it("a revocation stays in order on its lease's keys, and holds up no others", async () => {
    const { store, clock, contend, longest, text } = await setup()
    const { id: lease } = await clock.settled(store.grantLease(60_000))
    await clock.settled(Promise.all(['k', 'leased'].map((key) => store.put(key, 'old', { lease }))))
    contend('k')
    const updated = store.update('k', add('a'))
    void store.transaction({ compare: [{ key: 'k', is: '>', version: 0 }], success: [{ type: 'put', key: 'late', value: 'old', lease }] })
    void store.revokeLease(lease)
    for (const key of ['leased', 'late']) void store.append(key, 'new')
    await nextRun()
    expect(await longest(store.put('j', ''), store.get('i'))).toBeLessThan(8)
    expect([await text('leased'), await text('late'), (await updated)?.lease]).toEqual(['new', 'new', lease])
  })

  it('a revocation stays ahead on a key that a stuck write attaches to its lease', async () => {
    const { store, clock, contend, text } = await setup()
    const { id: lease } = await clock.settled(store.grantLease(60_000))
    await clock.settled(store.put('k', '', { lease }))
    contend('k')
    contend('j', 200)
    const calls = [store.update('k', add('a')), store.update('j', add('a')), store.put('j', 'old', { lease }), store.revokeLease(lease)]
    await clock.settled(Promise.all([...calls, nextRun().then(() => store.append('j', 'new'))]))
    expect(await text('j')).toBe('new')
  })

  it('a lock is released after a stuck write with its fence', async () => {
    const { store, clock, contend, text } = await setup()
    const held = await clock.settled(store.lock('printer'))
    contend('k')
    await clock.settled(Promise.all([store.update('k', add('a')), store.append('k', 'b', { fence: held.fence }), held.release()]))
    expect(await text('k')).toBe('ab')
  })

  it('the writes that were set aside still go out together with the updates among them', async () => {
    const { store, clock, contend, longest, text } = await setup()
    contend('k', 100)
    const [first, ...others] = Array.from({ length: 40 }, () => Promise.all([store.update('k', add('a')), store.append('k', 'b')]))
    await clock.settled(Promise.resolve(first))
    expect(await longest(...others)).toBeLessThan(2)
    expect(await text('k')).toBe('ab'.repeat(40))
  })
})

it.each([
  [3, false],
  [4, true],
])('behind %i updates that take a round each, a write is passed: %s', async (count, isPassed) => {
  const { store, clock } = await setup()
  for (let at = 0; at < count; at++) void store.update('k', (entry) => `${entry?.version}`)
  const [first, second] = await clock.settled(Promise.all([store.put('k', ''), nextRun().then(() => store.put('j', ''))]))
  expect(second.revision < first.revision).toBe(isPassed)
})

it('an outage lets nothing pass, even if updates time out in it and others only read', async () => {
  const { store, clock, outage, sleep } = await setup()
  outage.untilMs = clock.now() + 3000
  for (let at = 1; at < 8; at++) {
    void store.update('k', (entry) => `${entry?.version}`, { deadlineMs: 300 * at }).catch(() => undefined)
    void sleep(100 * at).then(() => store.update('other', () => undefined))
  }
  const calls = [store.update('k', add('a')), store.put('k', ''), nextRun().then(() => store.put('j', ''))] as const
  const [, first, second] = await clock.settled(Promise.all(calls))
  expect(first.revision).toBeLessThan(second.revision)
})

it.each([undefined, 'changed'])('transactions that compare a key share the round of its updates, which leave it %s', async (value) => {
  const { store, clock, longest } = await setup()
  await clock.settled(store.put('k', ''))
  const checks = Array.from({ length: 30 }, (_, at) => {
    void store.updateMany(['k', `own/${at}`], () => [value, ''])
    const compare = [{ key: 'k', version: value === undefined ? 1 : at + 2 }]
    return store.transaction({ compare, success: [{ type: 'put', key: `checked/${at}`, value: '' }] })
  })
  expect(await longest(...checks)).toBe(3)
  expect((await Promise.all(checks)).every(({ succeeded }) => succeeded)).toBe(true)
})

const seeds = process.env['BALSA_SEED']?.split(',').map(Number) ?? [1, 2, 3]
it.each(seeds)('random calls keep their order on each key while keys are busy in turn (BALSA_SEED=%i)', async (seed) => {
  const { store, clock, contend, text } = await setup({ deadlineMs: Infinity })
  const random = new SeededRandom(seed)
  const expected = new Map([...'abcd'].map((key) => [key, '']))
  const checks: Promise<unknown>[] = []
  const change = (keys: string[], value: string): Promise<unknown> => {
    for (const key of keys) expected.set(key, `${expected.get(key)}${value}`)
    if (random.bool()) return store.updateMany(keys, (entries) => entries.map(add(value)))
    return store.transaction({ success: keys.map((key) => ({ type: 'append', key, value })) })
  }
  const look = async (key: string, own: string): Promise<void> => {
    const right = expected.get(key)
    const [found] = random.bool()
      ? await store.updateMany([key, own], () => [undefined, ''])
      : (
          await store.transaction({
            success: [
              { type: 'range', key },
              { type: 'put', key: own, value: '' },
            ],
          })
        ).results.flatMap((result) => (result.type === 'range' ? result.entries : []))
    expect(found?.text().replaceAll('.', '') ?? '').toBe(right)
  }
  for (let at = 0; at < 200; at++) {
    const [key, other] = [random.pick([...'aaabbcd']), random.pick([...'abcd'])]
    if (random.bool(0.04)) contend(key, random.int(200))
    checks.push(random.bool(0.2) ? look(key, `own/${at}`) : change(key === other || random.bool(0.85) ? [key] : [key, other], `${at} `))
    if (random.bool(0.4)) await clock.advanceAsync(random.int(30))
  }
  await clock.settled(Promise.all(checks))
  for (const [key, right] of expected) expect(await text(key)).toBe(right)
})
