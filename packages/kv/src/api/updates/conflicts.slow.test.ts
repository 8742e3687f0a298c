/** Tests updates that lose to plain writes, against which no reservation helps. */
import process from 'node:process'
import { type BalsaError, SeededRandom } from '@balsa/raft'
import { expect, it } from 'vitest'
import { rivalStores } from '../../store/rival-stores.test-support.js'

const RIVAL_CALLS = 200
const GAP_MS = 5

it.each([1, 1000])('a function that adds %i runs only on stored values while a rival counts', async (by) => {
  const { store, rival, clock, sleep } = await rivalStores()
  // The rival counts twice in each of the store's round trips, so no value that the store reads is still there when it writes.
  const calls = 40
  let stored = 0
  for (let at = 0; at < calls; at++) void sleep(1 + at * GAP_MS).then(async () => (stored = await rival.increment('k')))
  const leads: number[] = []
  const first = store.json<number>().update('k', (n = 0) => (leads.push(n - stored), n + by))
  const second = store.json<number>().update('k', (n = 0) => n + by)
  expect(await clock.settled(Promise.all([first, second]))).toEqual([calls + by, calls + 2 * by])
  expect(leads.length).toBeGreaterThan(3)
  expect(Math.max(...leads)).toBe(0)
})

it('updates that have lost to a rival fail with the error of a later read', async () => {
  const { store, rival, clock, hidden } = await rivalStores()
  clock.setTimer(15, () => void rival.put('k', ''))
  clock.setTimer(25, () => hidden.add('"k"'))
  const updates = [1, 2, 3].map(() => store.update('k', () => ''))
  expect(await clock.settled(Promise.allSettled(updates))).toMatchObject(updates.map(() => ({ reason: { code: 'INVALID' } })))
})

it.each(['throws', 'changes nothing', 'writes anyway'])(
  'a function that %s when sold out decides on a value that was stored',
  async (kind) => {
    let falseAlarms = 0
    // The rival stops with 2 left, at each moment of the store's rounds.
    for (let sales = 10; sales < 40; sales++) {
      const { store, rival, clock, sleep, read } = await rivalStores()
      await clock.settled(rival.put('k', `${sales + 2}`))
      for (let at = 0; at < sales; at++) void sleep(1 + at * GAP_MS).then(() => rival.increment('k', -1))
      const buy = async (_: unknown, at: number) => {
        const seen: number[] = []
        const sell = (stock = 0): number | undefined => {
          seen.push(stock)
          if (stock <= 0 && kind === 'throws') throw new Error('sold out')
          return stock > 0 || kind === 'writes anyway' ? stock - 1 : undefined
        }
        const result = await store
          .json<number>()
          .update('k', sell as (stock?: number) => number)
          .catch(() => undefined)
        const last = Number(seen.at(-1))
        if (at === 0 && last > 0 && Math.min(...seen) <= 0) falseAlarms += 1
        return { last, hasWritten: result === last - 1 }
      }
      const buyers = await clock.settled(Promise.all(Array.from({ length: 4 }, buy)))
      await clock.advanceAsync(sales * GAP_MS)
      expect(buyers.slice(0, 2).map(({ last }) => last > 0)).toEqual([true, true])
      expect(buyers.map(({ hasWritten }) => hasWritten)).toEqual(buyers.map(({ last }) => last > 0 || kind === 'writes anyway'))
      expect(Number(await read())).toBe(2 - buyers.filter(({ hasWritten }) => hasWritten).length)
    }
    expect(falseAlarms).toBe(0)
  },
)

const seeds = process.env['BALSA_SEED']?.split(',').map(Number) ?? [1, 2]
it.each(seeds)('each success counts once and in order, among deadlines, outages and functions that wait (BALSA_SEED=%i)', async (seed) => {
  const { store, rival, clock, sleep, outage, read } = await rivalStores()
  const random = new SeededRandom(seed)
  const calls: Promise<unknown>[] = []
  const counts: number[] = []
  let unknown = 0
  const failed = ({ code }: BalsaError): void => {
    expect(['DEADLINE', 'OUTCOME_UNKNOWN']).toContain(code)
    unknown += Number(code === 'OUTCOME_UNKNOWN')
  }
  for (let at = 0; at < RIVAL_CALLS; at++) {
    const [waits, deadlineMs] = [random.bool(0.05), random.bool(0.2) ? 1 + random.int(150) : 10_000]
    const update = store.json<number>().update('k', (n = 0) => (waits ? sleep(3).then(() => n + 1) : n + 1), { deadlineMs })
    calls.push(
      rival.increment('k'),
      update.then((count) => (counts[at] = Number(count)), failed),
    )
    if (random.bool(0.01)) outage.untilMs = clock.now() + 50
    await clock.advanceAsync(GAP_MS + random.int(2))
  }
  await clock.settled(Promise.all(calls))
  const succeeded = counts.filter(() => true)
  expect(succeeded).toEqual([...new Set(succeeded)].sort((a, b) => a - b))
  const unexplained = Number(await read()) - RIVAL_CALLS - succeeded.length
  expect([unexplained >= 0, unexplained <= unknown]).toEqual([true, true])
})
