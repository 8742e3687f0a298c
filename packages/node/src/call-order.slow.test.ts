/** The order of calls on each kind of store, with real time and real async contexts. */
import { rm } from 'node:fs/promises'
import process from 'node:process'
import { setImmediate, setTimeout as sleep } from 'node:timers/promises'
import type { Store } from '@balsa/kv'
import { SeededRandom } from '@balsa/raft'
import { checkCallOrder } from 'call-order-model'
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { connect, openStore, testStore } from '../../balsa/src/index.js'
import { readyCluster, temporaryDirectory } from './local-cluster.test-support.js'

/** So long that a call which waits for a deadline fails its test. */
const deadlineMs = 3_000_000
const seed = Number(process.env['BALSA_SEED'] ?? 1)
const cluster = await readyCluster(1)
const dataDir = await temporaryDirectory()
afterAll(() => Promise.all([cluster.close(), rm(dataDir, { recursive: true })]))

describe.each([
  ['testStore', (options: object) => testStore(options)],
  ['openStore', (options: object) => openStore({ ...options, dataDir })],
  ['connect', (options: object) => connect({ ...options, endpoints: cluster.endpoints })],
])('a put passes one that waits for a busy key on %s', (_name, open: (options: object) => Promise<Store>) => {
  it.each([
    { options: {}, isLater: false, passes: false },
    { options: {}, isLater: true, passes: true },
    { options: { strictOrder: true }, isLater: true, passes: false },
  ])('with $options, from a later run of code: $isLater', async ({ options, isLater, passes }) => {
    const store = await open({ ...options, deadlineMs })
    const updates = Array.from({ length: 8 }, () => store.update('busy', (entry) => `${entry?.version}`))
    const waiting = store.put('busy', '')
    if (isLater) await Promise.resolve()
    const [first, second] = await Promise.all([waiting, store.put('other', ''), ...updates])
    await store.close()
    expect(second.revision < first.revision).toBe(passes)
  })
})

describe.each([
  ['testStore', () => testStore({ deadlineMs })],
  ['openStore', () => openStore({ dataDir, deadlineMs })],
  ['connect', () => connect({ endpoints: cluster.endpoints, deadlineMs })],
  ['connect over the etcd API', () => connect({ endpoints: cluster.endpoints, protocol: 'etcd', deadlineMs })],
])('%s', (name, open: () => Promise<Store>) => {
  let store: Store
  beforeAll(async () => void (store = await open()))
  afterAll(() => store.close())
  beforeEach(async () => {
    await store.delete({ prefix: '' })
  })

  it(`random calls that are not awaited have the results of a plain map (BALSA_SEED=${seed})`, async () => {
    const run = { store: store.namespace('app/'), random: new SeededRandom(seed), series: 25, disturb: () => setImmediate() }
    await expect(checkCallOrder({ ...run, ordersKeys: !name.includes('etcd') })).resolves.toBeUndefined()
  })

  it.each(['returns at once', 'waits'])('"queued, running, done" ends as done if the function %s', async (kind) => {
    const json = store.json<string[]>()
    const calls = []
    for (const [at, status] of ['queued', 'running', 'done'].entries()) {
      calls.push(json.update('job', (job = []) => (kind === 'waits' ? sleep(30 - 10 * at, [...job, status]) : [...job, status])))
      await setImmediate()
    }
    await Promise.all(calls)
    expect(await json.get('job')).toEqual(['queued', 'running', 'done'])
  })

  it('a function may await reads, writes and updates of its own key', async () => {
    const json = store.namespace('n/').json<number>()
    const outer = json.update('k', async (value) => {
      if ((await json.get('k')) === undefined) await json.put('k', 1)
      else if (value === 1) await json.update('k', (inner = 0) => inner + 1)
      return 10 * (value ?? 0)
    })
    expect(await outer).toBe(20)
  })

  it("two functions may await updates of each other's keys", async () => {
    const cross = (own: string, other: string) =>
      store.update(own, async () => (await sleep(5), await store.update(other, () => undefined), own))
    expect((await Promise.all([cross('a', 'b'), cross('b', 'a')])).map((entry) => entry?.text())).toEqual(['a', 'b'])
  })

  it('functions that await updates of another key keep their order', async () => {
    const json = store.json<number[]>()
    const push = (at: number) => json.update('k', async (list = []) => (await json.update('log', () => sleep(1, [at])), [...list, at]))
    expect((await Promise.all([1, 2, 3, 4].map(push))).at(-1)).toEqual([1, 2, 3, 4])
  })

  it('reads see the revocation of a lease and the release of a lock', async () => {
    const { id: lease } = await store.grantLease(60_000)
    const held = await store.lock('printer')
    const [, info] = await Promise.all([store.put('k', '', { lease }), store.leaseInfo(lease, { keys: true })])
    const [, entry, after] = await Promise.all([store.revokeLease(lease), store.get('k'), store.leaseInfo(lease)])
    const [, leader] = await Promise.all([held.release(), store.election('printer').leader()])
    expect([info?.keys.length, entry, after, leader]).toEqual([1, null, null, null])
  })

  it("a queue's calls see its earlier additions, replacements and cancellations", async () => {
    const queue = store.queue<number>('mail')
    const once = 'cart'
    const [, counts] = await Promise.all([queue.add(0), queue.counts()])
    const [, , job] = await Promise.all([queue.add(1, { once }), queue.add(2, { once, replace: true }), queue.get({ once })])
    const [isCancelled, { added }, last] = await Promise.all([queue.cancel({ once }), queue.add(3, { once }), queue.get({ once })])
    expect([counts.waiting, job?.data, isCancelled, added, last?.data]).toEqual([1, 2, true, true, 3])
  })
})
