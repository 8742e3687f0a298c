/** Tests migrations between real clusters in this process, through balsactl and through the library. */
import { EtcdClient } from '@balsa/client'
import { Migration, type MigrationOptions } from '@balsa/client/internal'
import { crc32, NodeClock, NodeRandom } from '@balsa/host'
import { StoreService } from '@balsa/proto/balsa-v1'
import { LeaseService } from '@balsa/proto/etcdserverpb'
import { BalsaError } from '@balsa/raft'
import { Member } from '@balsa/server'
import { parseConfig } from '@balsa/server/internal'
import { rm } from 'node:fs/promises'
import { freePorts } from 'test-ports'
import { connect } from './connect.js'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { run } from '../../cli/src/cli.test-support.js'
import { NodeHttp2Dialer } from './http2-dialer.js'
import { type MemberCluster, readyCluster, temporaryDirectory } from './local-cluster.test-support.js'
import { relayWithoutLeases } from './etcd-relay.test-support.js'

type Store = Awaited<ReturnType<typeof storeOf>>

const clock = new NodeClock()
const open: { close(): Promise<void> }[] = []
let clusters: MemberCluster[]
/** Migrations reach both clusters through these, as if they were etcd 3.7. */
let relays: Awaited<ReturnType<typeof relayWithoutLeases>>[]
let source: Store
let target: Store

const storeOf = (cluster: MemberCluster) => connect({ endpoints: cluster.endpoints, protocol: 'etcd', deadlineMs: 20_000 })
const clientOf = (at: 0 | 1, more: { readonly maxMessageBytes?: number } = {}): EtcdClient => {
  const endpoints = relays[at]?.endpoints ?? []
  const client = EtcdClient.open({ endpoints, clock, random: new NodeRandom(), dialer: new NodeHttp2Dialer(), deadlineMs: 20_000, ...more })
  open.push(client)
  return client
}

beforeAll(async () => {
  clusters = [await readyCluster(1), await readyCluster(1)]
  relays = await Promise.all(clusters.map(({ endpoints: [endpoint = ''] }) => relayWithoutLeases(endpoint)))
  ;[source, target] = (await Promise.all(clusters.map(storeOf))) as [Store, Store]
})

afterEach(async () => {
  for (const client of open.splice(0)) await client.close()
  for (const store of [source, target]) {
    await store.delete({ prefix: '' })
    // A lease may expire after it was listed.
    for (const lease of await store.leases())
      await store.revokeLease(lease).catch((error) => expect(error).toHaveProperty('code', 'LEASE_NOT_FOUND'))
  }
})

afterAll(async () => {
  await Promise.all([source.close(), target.close()])
  for (const relay of relays) relay[Symbol.dispose]()
  await Promise.all(clusters.map((cluster) => cluster.close()))
})

const migrate = (...args: readonly string[]) => {
  const [from = '', to = ''] = relays.map(({ endpoints }) => endpoints.join(','))
  return run(['migrate', '--from', from, '--to', to, ...args])
}
const PROGRESS_KEY = '__balsa_migration__'
const pairs = async (store: Store, prefix = ''): Promise<readonly string[]> =>
  (await store.range({ prefix })).entries
    .filter(({ key }) => text(key) !== PROGRESS_KEY)
    .map(({ key, value }) => `${text(key)}=${text(value)}`)
const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString('utf8')
/** Keys in the order in which they were last written. */
const order = async (store: Store): Promise<readonly string[]> =>
  [...(await store.range({ prefix: '' })).entries]
    .filter(({ key }) => text(key) !== PROGRESS_KEY)
    .sort((a, b) => a.modRevision - b.modRevision)
    .map(({ key }) => text(key))

async function fill(): Promise<void> {
  for (const key of ['m', 'a', 'z', 'b', 'a', 'c']) await source.put(key, `value of ${key}`)
  await source.delete('z')
  await source.put('z', new Uint8Array([0, 255]))
}

describe('balsactl migrate', () => {
  it('copies in modification order, resumes in the next run, and removes its progress record when it finishes', async () => {
    await fill()
    const first = await migrate('--once', '-o', 'json')
    expect(first.code).toBe(0)
    expect(JSON.parse(first.out)).toMatchObject({ equal: true, copied: 5, from: { keys: 5 }, to: { keys: 5 }, differing: [] })
    expect(await pairs(target)).toEqual(await pairs(source))
    expect(await order(target)).toEqual(await order(source))
    expect((await target.get(PROGRESS_KEY))?.key).toBeDefined()
    await source.put('b', 'again')
    await source.delete('m')
    const second = await migrate('--once', '--finish')
    expect(second).toMatchObject({ code: 0, out: expect.stringMatching(/^copied 1 keys, deleted 1, .*\n.*\n.*\nboth are equal\n$/) })
    expect(second.err).toContain('resuming after revision')
    expect(await order(target)).toEqual(await order(source))
    expect(await target.get(PROGRESS_KEY)).toBeNull()
  })

  it('copies only a prefix, and keeps the lease IDs', async () => {
    await fill()
    const { id: lease } = await source.grantLease(600_000)
    await source.put('app/x', '1', { lease })
    await source.put('app/y', '2')
    expect((await migrate('--prefix', 'app/', '--once', '--finish', '--batch', '50')).out).toContain('mapped 1 leases')
    expect(await pairs(target)).toEqual(['app/x=1', 'app/y=2'])
    expect(await target.leases()).toEqual([lease])
    expect((await target.get('app/x'))?.lease).toBe(lease)
  })

  it('reuses the leases of an earlier run, and avoids a lease ID that the target already uses', async () => {
    const { id } = await source.grantLease(600_000)
    await source.put('app/x', '1', { lease: id })
    await clientOf(1).call(LeaseService.methods.LeaseGrant, { ID: id, TTL: 600 })
    await target.put('foreign', '1', { lease: id })
    expect((await migrate('--prefix', 'app/', '--once')).code).toBe(0)
    await target.revokeLease(id)
    const targetLease = (await target.get('app/x'))?.lease
    expect(await target.leases()).toEqual([targetLease])
    expect((await migrate('--prefix', 'app/', '--once', '--finish')).out).toMatch(/^copied 0 keys, .* mapped 1 leases/)
    expect(await target.leases()).toEqual([targetLease])
  })

  it('keeps one lease for keys that migrate in separate runs', async () => {
    const { id: lease } = await source.grantLease(600_000)
    for (const prefix of ['a/', 'b/']) await source.put(`${prefix}x`, '1', { lease })
    for (const prefix of ['a/', 'b/']) expect((await migrate('--prefix', prefix, '--once', '--finish')).code).toBe(0)
    expect([await target.leases(), (await target.get('b/x'))?.lease]).toEqual([[lease], lease])
  })

  it('refuses a non-empty target unless forced, a target in another migration, and a target that is the source', async () => {
    await fill()
    await target.put('mine', '1')
    const refused = await migrate('--once')
    expect(refused).toMatchObject({ code: 1, err: expect.stringMatching(/INVALID: the target has 1 keys already\nNext: .*force/) })
    expect((await migrate('--once', '--force', '--finish')).code).toBe(0)
    expect(await pairs(target)).toEqual(await pairs(source))
    await target.delete({ prefix: '' })
    await target.put(PROGRESS_KEY, JSON.stringify({ source: 'abc', prefix: '', revision: 1, run: 1, step: 1 }))
    expect((await migrate('--once')).err).toContain('in the middle of a migration from cluster abc')
    await target.put(PROGRESS_KEY, 'something')
    expect((await migrate('--once')).err).toContain('not a migration progress record')
    const endpoints = clusters[0]?.endpoints.join(',') ?? ''
    expect((await run(['migrate', '--from', endpoints, '--to', endpoints])).err).toContain('the same cluster')
  })

  it('names the key that is too large for the target', async () => {
    const [peer, client] = await freePorts(2)
    const urls = [`--listen-peer-urls=http://127.0.0.1:${peer}`, `--listen-client-urls=http://127.0.0.1:${client}`]
    const dataDir = await temporaryDirectory()
    const small = await Member.start(parseConfig([`--data-dir=${dataDir}`, ...urls, '--max-request-bytes=5000'], {}))
    open.push(small)
    await small.whenReady()
    await source.put('small', '1')
    await source.put('large', new Uint8Array(6000))
    const done = await run(['migrate', '--from', clusters[0]?.endpoints.join(',') ?? '', '--to', `127.0.0.1:${client}`, '--once'])
    expect(done).toMatchObject({ code: 1, err: expect.stringMatching(/TOO_LARGE: .* the key "large" of 5 bytes, with a value of 6000/) })
    await small.close()
    await rm(dataDir, { recursive: true, force: true })
  })

  it('rejects an invalid command line', async () => {
    for (const args of [
      ['--from', 'h:1'],
      ['--from', 'h:1', '--to', 'x'],
      ['--from', 'h:1', '--to', 'h:2', '--finish'],
    ])
      expect(await run(['migrate', ...args])).toMatchObject({ code: 2 })
    expect((await migrate('--batch', '128')).err).toContain('--batch must be between 1 and 127')
  })
})

describe('as a library', () => {
  const start = (options: Partial<MigrationOptions> = {}): Promise<Migration> =>
    Migration.open({ from: clientOf(0), to: clientOf(1), clock, random: new NodeRandom(), crc32, ...options })

  it('resumes after an interruption, including keys that were changed or deleted meanwhile', async () => {
    for (let at = 0; at < 300; at++) await source.put(`k/${at % 250}`, `${at}`)
    const controller = new AbortController()
    const first = await start({ onProgress: ({ done }) => done >= 100 && controller.abort() })
    await expect(first.copy(controller.signal)).rejects.toMatchObject({ code: 'ABORTED' })
    first.close()
    const copied = (await pairs(target)).length
    expect(copied).toBeGreaterThanOrEqual(100)
    expect(copied).toBeLessThan(250)
    await source.put('k/60', 'new')
    await source.delete('k/61')
    await source.delete('k/249')
    const second = await start()
    await second.copy()
    expect(second.copied).toBeLessThan(250)
    expect(await second.compare()).toMatchObject({ equal: true, fromKeys: 248 })
    expect(await order(target)).toEqual(await order(source))
    second.close()
  })

  it('deletes a key that was removed from the source while its copy was still in flight', async () => {
    for (let at = 0; at < 150; at++) await source.put(`k/${at}`, `${at}`)
    const to = clientOf(1)
    const call = to.call.bind(to)
    let arrive = (): void => undefined
    const arrival = new Promise<void>((resolve) => (arrive = resolve))
    let writes = 0
    const slowly: typeof to.call = async (method, ...rest) => {
      if (method.name === 'Txn' && ++writes > 110) await arrival
      return call(method, ...rest)
    }
    const controller = new AbortController()
    const migration = await start({ to: Object.assign(to, { call: slowly }), onProgress: ({ done }) => done >= 100 && controller.abort() })
    await expect(migration.copy(controller.signal)).rejects.toMatchObject({ code: 'ABORTED' })
    await source.delete('k/0')
    await source.delete('k/110')
    const comparison = migration.copyAndCompare()
    // Give the comparison time to run: this takes far more round trips than listing the keys of both clusters.
    for (let at = 0; at < 50; at++) await target.get('k/110')
    arrive()
    expect((await comparison).differing.map(text)).toEqual([])
    expect(await pairs(target)).toHaveLength(148)
    migration.close()
  })

  it('copies a source that is compacted during the copy', async () => {
    for (let at = 0; at < 200; at++) await source.put(`k/${at}`, `${at}`)
    const from = clientOf(0)
    const call = from.call.bind(from)
    let reads = 0
    const change = async (): Promise<void> => {
      await source.put('k/3', 'new')
      await source.delete('k/4')
      await source.compact((await source.put('k/190', 'new')).revision)
    }
    const slowly: typeof from.call = async (method, ...rest) => {
      if (method.name === 'Txn' && ++reads === 5) await change()
      return call(method, ...rest)
    }
    const migration = await start({ from: Object.assign(from, { call: slowly }) })
    await migration.copy()
    expect(await migration.compare()).toMatchObject({ equal: true, fromKeys: 199 })
    expect(await order(target)).toEqual(await order(source))
    migration.close()
  })

  it('compares again when the source is compacted during the comparison', async () => {
    for (let at = 0; at < 20; at++) await source.put(`k/${at}`, `${at}`)
    const migration = await start()
    const compare = migration.compare.bind(migration)
    let comparisons = 0
    migration.compare = async (signal) => {
      if (++comparisons === 1) await source.compact((await source.put('k/3', 'new')).revision)
      return compare(signal)
    }
    expect(await migration.copyAndCompare()).toMatchObject({ equal: true, fromKeys: 20 })
    expect(comparisons).toBe(2)
    migration.close()
  })

  it('follows puts, deletes, transactions and leases in order, and recovers from a compaction while paused', async () => {
    const migration = await start()
    await migration.copy()
    const controller = new AbortController()
    const following = migration.follow(controller.signal)
    for (let at = 0; at < 50; at++) await source.put(`f/${at % 20}`, `${at}`)
    const { id: lease } = await source.grantLease(3000)
    await source.put('leased', 'x', { lease })
    await source.transaction({
      success: [
        { type: 'put', key: 't/1', value: '1' },
        { type: 'put', key: 't/2', value: '2' },
        { type: 'delete', key: 'f/0' },
      ],
    })
    const until = async (condition: () => Promise<boolean>): Promise<void> => {
      while (!(await condition())) await new Promise((resolve) => setTimeout(resolve, 20))
    }
    await until(async () => (await target.get('t/2')) !== null)
    const [one, two] = await Promise.all([target.get('t/1'), target.get('t/2')])
    expect([one?.modRevision, (await target.get('f/0'))?.key]).toEqual([two?.modRevision, undefined])
    // The lease expires at the source. The target sees only the deletion of its key.
    await until(async () => (await source.get('leased')) === null && (await target.get('leased')) === null)
    controller.abort()
    await following
    await source.put('f/1', 'unseen')
    await source.delete('f/2')
    const last = await source.put('f/3', 'unseen')
    await source.compact(last.modRevision)
    const again = new AbortController()
    const followingAgain = migration.follow(again.signal)
    await until(async () => text((await target.get('f/3'))?.value ?? new Uint8Array(0)) === 'unseen' && (await target.get('f/2')) === null)
    again.abort()
    await followingAgain
    await migration.copy()
    expect(await migration.compare()).toMatchObject({ equal: true, differing: [] })
    expect(await order(target)).toEqual(await order(source))
    migration.close()
  })

  it('detects late writes at the cutover, and ignores keys deleted with their lease', async () => {
    await fill()
    const { id: lease } = await source.grantLease(600_000)
    await source.put('leased', '1', { lease })
    const migration = await start()
    const compared = await migration.copyAndCompare()
    await source.revokeLease(lease)
    expect(await migration.confirm(compared)).toEqual(compared)
    await source.put('a', 'late')
    await source.delete('b')
    await source.put('new', 'late')
    const { equal, differing } = await migration.confirm(compared)
    expect([compared.equal, equal, differing.map(text)]).toEqual([true, false, ['a', 'b', 'new']])
    migration.close()
  })

  it('shrinks its comparison pages when large values follow small ones', async () => {
    for (let at = 0; at < 32; at++) await source.put(`a/${at}`, '')
    for (let at = 0; at < 40; at++) await source.put(`b/${at}`, new Uint8Array(10_000))
    const migration = await start({ from: clientOf(0, { maxMessageBytes: 200_000 }) })
    expect(await migration.copyAndCompare()).toMatchObject({ equal: true, fromKeys: 72 })
    migration.close()
  })

  it('fails instead of retrying forever when it loses the permission to watch', async () => {
    const from = clientOf(0)
    const migration = await start({ from })
    await migration.copy()
    from.stream = async function* () {
      yield { canceled: true, compactRevision: 0, cancelReason: 'etcdserver: permission denied' } as never
    }
    from.call = () => Promise.reject(new BalsaError('PERMISSION_DENIED', 'not any more'))
    await expect(migration.follow(new AbortController().signal)).rejects.toMatchObject({ code: 'PERMISSION_DENIED' })
    migration.close()
  })

  const revisionOf = async (store: Store): Promise<number> => (await store.range({ prefix: '' })).revision
  const getAheadBy = async (gap: number) =>
    clientOf(0).call(StoreService.methods.BumpRevision, { atLeast: (await revisionOf(target)) + gap })

  /** A target client without BumpRevision, like etcd. */
  function withoutBump(): EtcdClient {
    const to = clientOf(1)
    const call = to.call.bind(to)
    to.call = (method, ...rest) =>
      method.name === 'BumpRevision' ? Promise.reject(new BalsaError('UNSUPPORTED', 'unknown service')) : call(method, ...rest)
    return to
  }

  it.each([
    [1_000_204, () => clientOf(1)],
    [200, withoutBump],
  ])('never gives a key a lower revision on the target when the source is %i revisions ahead', async (gap, to) => {
    await getAheadBy(gap)
    await source.put('copied', '1')
    const migration = await start({ to: to() })
    await migration.copy()
    const controller = new AbortController()
    const following = migration.follow(controller.signal)
    await getAheadBy(gap)
    await source.put('followed', '1')
    await expect.poll(() => target.get('followed'), { timeout: 30_000 }).not.toBeNull()
    controller.abort()
    await following
    await getAheadBy(gap)
    await migration.finish()
    migration.close()
    for (const key of ['copied', 'followed'])
      expect((await target.get(key))?.modRevision).toBeGreaterThan((await source.get(key))?.modRevision ?? Number.NaN)
    await expect(target.get('copied', { revision: (await revisionOf(source)) + 1 })).rejects.toMatchObject({ code: 'COMPACTED' })
  })

  it('writes nothing to a target whose revision it cannot raise, unless lower revisions are allowed', async () => {
    await getAheadBy(2_000_000)
    await source.put('a', '1')
    const [strict, lax] = [await start({ to: withoutBump() }), await start({ to: withoutBump(), allowLowerRevisions: true })]
    await expect(strict.copy()).rejects.toThrow("cannot raise the target's revision")
    expect((await target.range({ prefix: '' })).entries).toEqual([])
    expect(await lax.copyAndCompare()).toMatchObject({ equal: true, toKeys: 1 })
    for (const migration of [strict, lax]) migration.close()
  })

  it('does not compact a target that holds keys outside the migrated prefix', async () => {
    const { revision } = await target.put('other', '1')
    await source.put('app/a', '1')
    expect((await migrate('--prefix', 'app/', '--once', '--finish')).err).toContain('the target was not compacted')
    expect(await target.get('other', { revision })).not.toBeNull()
  })

  it('lists the keys that differ', async () => {
    await fill()
    const migration = await start()
    await migration.copy()
    await target.put('b', 'changed')
    await target.delete('c')
    await target.put('d', 'more')
    const { equal, differing } = await migration.compare()
    expect([equal, differing.map(text)]).toEqual([false, ['b', 'c', 'd']])
    migration.close()
  })

  it('refuses a second concurrent migration into the same target', async () => {
    await fill()
    const [one, two] = [await start(), await start()]
    await one.copy()
    await source.put('more', '1')
    await expect(two.copy()).rejects.toThrow(/another migration/)
    one.close()
    two.close()
  })

  it('copies a value that almost fills the request limit', async () => {
    await source.put('large', new Uint8Array(1536 * 1024 - 120))
    const migration = await start()
    await migration.copy()
    expect(await migration.compare()).toMatchObject({ equal: true, toKeys: 1 })
    migration.close()
  })
})
