/** Offers each kind of call at ten times its capacity, over a round trip of 40 ms. The rate of successes must not fall. */
import { Client } from '@balsa/client'
import type { ClientOptions } from '@balsa/client/internal'
import { MAX_CLUSTER_VERSION } from '@balsa/machine/internal'
import { type BalsaError, type Clock, crc32 } from '@balsa/raft'
import type { Dialer } from '@balsa/raft/internal'
import { capacityOf, offer } from 'overload'
import { holdSyncs } from 'virtual-cluster'
import { expect, it } from 'vitest'
import { ServiceCluster } from './service-cluster.test-support.js'

const DEADLINE_MS = 1000

async function connect(options: Partial<ClientOptions> = {}, bytesPerMs = Infinity) {
  const cluster = await ServiceCluster.start([1, 2, 3].map(() => MAX_CLUSTER_VERSION))
  const { clock, random, streams } = cluster
  streams.conditions = { ...streams.conditions, delayMs: 20 }
  const endpoints = [`client:${cluster.withRole('leader').replica.id}`]
  const dialer = bytesPerMs === Infinity ? streams.dialer() : slowed(streams.dialer(), clock, bytesPerMs)
  const store = Client.open({ endpoints, dialer, clock, random, crc32, deadlineMs: DEADLINE_MS, ...options })
  await cluster.run(store.put('stock', '1000000'))
  return { cluster, clock, store, sleep: (ms: number) => new Promise<void>((resolve) => clock.setTimer(ms, resolve)) }
}

/** Limits the rate at which the client's bytes leave. */
const slowed = (dialer: Dialer, clock: Clock, bytesPerMs: number): Dialer => ({
  dial(endpoint, handlers) {
    const connection = dialer.dial(endpoint, handlers)
    let freeMs = 0
    const write = (bytes: Uint8Array): void => {
      freeMs = Math.max(freeMs, clock.now()) + bytes.length / bytesPerMs
      clock.setTimer(freeMs - clock.now(), () => connection.write(bytes))
    }
    return { write, bufferedBytes: 0, close: () => connection.close() }
  },
})

type Setup = Awaited<ReturnType<typeof connect>>

interface Kind {
  readonly name: string
  /** Enough callers to reach the capacity. */
  readonly callers: number
  readonly options?: Partial<ClientOptions>
  readonly bytesPerMs?: number
  /** Longer if the writes in flight exceed the capacity at first. */
  readonly warmUpMs?: number
  readonly call: (setup: Setup, number: number) => Promise<unknown>
}

const TWO_AT_ONCE = { callers: 4, options: { maxInFlight: 2 } }
const puts = (count: number) => Array.from({ length: count }, (_, at) => ({ type: 'put', key: `k${at}`, value: 'v' }) as const)

const buy = ({ store }: Setup, number: number) =>
  store.json<number>().updateMany(['stock', `order/${number}`], ([stock = 0], transaction) => {
    transaction.add(store.queue('mail').adding({ number }))
    return [stock - 1, 1]
  })

const KINDS: readonly Kind[] = [
  { name: 'get', ...TWO_AT_ONCE, call: ({ store }) => store.get('stock') },
  { name: 'put', ...TWO_AT_ONCE, call: ({ store }) => store.put('k', 'v') },
  { name: 'put with a TTL', ...TWO_AT_ONCE, call: ({ store }) => store.put('k', 'v', { ttlMs: 60_000 }) },
  { name: 'increment', ...TWO_AT_ONCE, call: ({ store }) => store.increment('n') },
  { name: 'delete', ...TWO_AT_ONCE, call: ({ store }) => store.delete('k') },
  { name: 'large transaction', callers: 2, options: { maxInFlight: 1 }, call: ({ store }) => store.transaction({ success: puts(40) }) },
  { name: 'put over a slow link', callers: 16, bytesPerMs: 100, warmUpMs: 5000, call: ({ store }) => store.put('k', new Uint8Array(1000)) },
  {
    name: 'update with a slow function',
    callers: 4,
    call: ({ store, sleep }) => store.json<number>().update('stock', async (stock = 0) => (await sleep(20), stock - 1)),
  },
  {
    name: 'update that reads revisions',
    callers: 4,
    call: ({ store }) => store.update('stock', (entry) => String(entry?.modRevision)),
  },
  { name: 'updateMany that adds a job', callers: 8, options: { maxInFlight: 4 }, warmUpMs: 5000, call: buy },
  {
    name: 'job that replaces the one before it',
    callers: 2,
    warmUpMs: 3000,
    call: ({ store }, number) => store.queue('mail').add(number, { once: 'cart/7', replace: true, delayMs: 600_000, deadlineMs: 2000 }),
  },
  {
    name: 'update and put of one key',
    callers: 2,
    warmUpMs: 2000,
    call: ({ store }) => (store.put('k', 'v').catch(() => undefined), store.update('k', (entry) => `${entry?.text()}+`)),
  },
  {
    name: 'lock',
    callers: 4,
    call: async ({ store }) => void (await store.lock('printer', { waitMs: 400 })).release(),
  },
]

it.each(KINDS)('$name', async ({ name, callers, options, bytesPerMs, warmUpMs = 1200, call }) => {
  const setup = await connect(options, bytesPerMs)
  const load = { call: (number: number) => call(setup, number), warmUpMs, measureMs: 1500 }
  const capacity = await capacityOf(setup.clock, callers, { ...load, warmUpMs: 500 })
  const { successesPerSecond, unknown, refusedAfterMs } = await offer(setup.clock, 10 * capacity, load)
  expect(successesPerSecond).toBeGreaterThan(0.8 * capacity)
  expect(unknown).toBe(0)
  // A call is refused only when its own turn no longer fits. A lock's waiter gives up sooner, after `waitMs`.
  if (name !== 'lock') expect(Math.min(...refusedAfterMs)).toBeGreaterThan(DEADLINE_MS / 4)
})

it('a burst that fits into its deadline is served whole, also after a stall', async () => {
  const { cluster, store, clock } = await connect({ maxInFlight: 2, deadlineMs: 5000 })
  const burst = Promise.all(Array.from({ length: 100 }, () => store.increment('n')))
  await clock.advanceAsync(500)
  const release = holdSyncs(...cluster.members)
  await clock.advanceAsync(2000)
  release()
  expect((await cluster.run(burst)).at(-1)).toBe(100)
})

it('the writes that wait at the end of a long stall are served', async () => {
  const { cluster, store, clock } = await connect()
  const release = holdSyncs(...cluster.members)
  const codes: Promise<string>[] = []
  for (let at = 0; at < 400; at++) {
    codes.push(
      store.put('k', 'v').then(
        () => 'ok',
        ({ code }: BalsaError) => code,
      ),
    )
    await clock.advanceAsync(10)
  }
  release()
  expect(new Set((await cluster.run(Promise.all(codes))).slice(-40))).toEqual(new Set(['ok']))
})

it('a window that grows again after a stall is not taken for the capacity', async () => {
  const { cluster, store, clock } = await connect({ deadlineMs: 2000 })
  const release = holdSyncs(...cluster.members)
  const stalled = Array.from({ length: 20 }, () => store.put('k', 'v'))
  await clock.advanceAsync(400)
  release()
  await cluster.run(Promise.race(stalled))
  const burst = Array.from({ length: 5000 }, () => store.put('k', 'v'))
  expect(await cluster.run(Promise.all([...stalled, ...burst]))).toHaveLength(5020)
})

it('a busy item sells over ten times as fast to 32 callers as to one', async () => {
  const setup = await connect()
  const load = { call: (number: number) => buy(setup, number), warmUpMs: 300, measureMs: 700 }
  const alone = await capacityOf(setup.clock, 1, load)
  expect(await capacityOf(setup.clock, 32, { ...load, call: (number) => load.call(number - 100) })).toBeGreaterThan(10 * alone)
})
