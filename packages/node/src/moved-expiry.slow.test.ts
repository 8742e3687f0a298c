/** Expiring keys that balsactl moves to another cluster keep the time at which they end. */
import { isKeyLease } from '@balsa/machine/internal'
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest'
import { run } from '../../cli/src/cli.test-support.js'
import { connect } from './connect.js'
import { type MemberCluster, readyCluster } from './local-cluster.test-support.js'

type Store = Awaited<ReturnType<typeof connect>>

const HOUR = 3_600_000
let clusters: MemberCluster[]
let source: Store
let target: Store

beforeAll(async () => {
  clusters = await Promise.all([readyCluster(1), readyCluster(1)])
  ;[source, target] = (await Promise.all(clusters.map(({ endpoints }) => connect({ endpoints, deadlineMs: 20_000 })))) as [Store, Store]
})
afterEach(() => Promise.all([source, target].map((store) => store.delete({ prefix: '' }))))
afterAll(async () => {
  await Promise.all([source.close(), target.close()])
  await Promise.all(clusters.map((cluster) => cluster.close()))
})

const endpoints = (at: 0 | 1): string => clusters[at]?.endpoints.join(',') ?? ''
const migrate = (...flags: string[]) => run(['migrate', '--from', endpoints(0), '--to', endpoints(1), '--once', ...flags])
const leaseOf = async (store: Store, key: string) => store.leaseInfo((await store.get(key))?.lease ?? 0n)
const remainingMs = async (store: Store, key: string) => (await leaseOf(store, key))?.remainingMs ?? Number.NaN

it('migrate gives an expiring key its remaining time, and a lease that a user granted its full TTL', async () => {
  await source.put('code', '', { ttlMs: HOUR })
  await source.put('leased', '', { lease: (await source.grantLease(HOUR)).id })
  await expect.poll(() => remainingMs(source, 'code'), { timeout: 20_000 }).toBeLessThan(HOUR - 1000)
  const beforeMs = await remainingMs(source, 'code')
  expect(await migrate('--finish')).toMatchObject({ code: 0 })
  const code = await leaseOf(target, 'code')
  expect(isKeyLease(code?.id ?? 0n)).toBe(true)
  expect(code?.ttlMs).toBeLessThanOrEqual(beforeMs)
  expect((code?.ttlMs ?? 0) + 1000).toBeGreaterThan(await remainingMs(source, 'code'))
  expect((await leaseOf(target, 'leased'))?.ttlMs).toBe(HOUR)
})

it('migrate carries the renewal of a key over, which keeps its lease in the source', async () => {
  await source.put('session', '', { ttlMs: HOUR })
  await expect.poll(() => remainingMs(source, 'session'), { timeout: 20_000 }).toBeLessThan(HOUR - 3000)
  expect(await migrate()).toMatchObject({ code: 0 })
  await source.touch('session', HOUR)
  expect(await migrate('--finish')).toMatchObject({ code: 0 })
  const session = await leaseOf(target, 'session')
  expect(isKeyLease(session?.id ?? 0n)).toBe(true)
  expect((session?.ttlMs ?? 0) + 1000).toBeGreaterThan(await remainingMs(source, 'session'))
})

it('migrate succeeds while keys expire, and leaves none of them behind', async () => {
  await Promise.all(Array.from({ length: 200 }, (_, at) => source.put(`code/${at}`, '', { ttlMs: 20 * (at + 1) })))
  await source.put('plain', '')
  expect(await migrate('--finish')).toMatchObject({ code: 0 })
  const keys = async () => (await target.range({ prefix: '' })).entries.map((entry) => entry.keyText())
  await expect.poll(keys, { timeout: 20_000 }).toEqual(['plain'])
})

it('import counts the time for which an expiring key has been in the export', async () => {
  await source.put('code', '', { ttlMs: HOUR })
  await source.put('session', '', { ttlMs: 24 * HOUR })
  await source.put('leased', '', { lease: (await source.grantLease(HOUR)).id })
  const { out } = await run(['export', '--endpoints', endpoints(0)])
  const earlier = (time: string): string => new Date(Date.parse(time) - 2 * HOUR).toISOString()
  const twoHoursOld = out.replaceAll(/(?<="expiresAt":")[^"]+/g, earlier)
  const imported = await run(['import', '--endpoints', endpoints(1)], { stdin: twoHoursOld })
  expect(imported).toMatchObject({ code: 0, out: 'imported 2 keys, skipped 1 that had expired\n' })
  expect(await target.get('code')).toBeNull()
  expect(Math.round((await remainingMs(target, 'session')) / HOUR)).toBe(22)
  expect(Math.round((await remainingMs(target, 'leased')) / HOUR)).toBe(1)
})

it.each(['"tomorrow"', '"2030-01-31T12:00:00"', '"2030-13-31T12:00:00Z"', '5'])('import rejects the expiresAt %s', async (time) => {
  const stdin = `{"key":"k","value":"","ttlMs":1000,"expiresAt":${time}}`
  const result = await run(['import', '--endpoints', endpoints(1)], { stdin })
  expect(result).toMatchObject({ code: 2, err: expect.stringContaining('line 1: "expiresAt" must be a time such as') })
})
