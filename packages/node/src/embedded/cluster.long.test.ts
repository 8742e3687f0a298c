/** Tests clustered `openStore` with real files and sockets, on this thread. tests/process/embedded.test.mjs covers worker threads. */
import { readdir, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { MAX_CLUSTER_VERSION } from '@balsa/machine/internal'
import { freePorts } from 'test-ports'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { run } from '../../../cli/src/cli.test-support.js'
import { connect } from '../connect.js'
import { temporaryDirectory } from '../local-cluster.test-support.js'
import { openStore, type OpenStoreOptions } from '../open-store.js'
import { pem } from '../tls.test-support.js'
import type { ManagedStore } from './managed-store.js'

const secret = 's'.repeat(32)
let directory: string
let members: { a: string; b: string; c: string }
let spare: string
const opened: ManagedStore[] = []

beforeEach(async () => {
  directory = await temporaryDirectory()
  const [a = '', b = '', c = '', d = ''] = (await freePorts(4)).map((port) => `127.0.0.1:${port}`)
  members = { a, b, c }
  spare = d
})
afterEach(async () => {
  await Promise.all(opened.splice(0).map((store) => store.close()))
  await rm(directory, { recursive: true, force: true })
})

async function single(name: string, more: Partial<OpenStoreOptions> = {}): Promise<ManagedStore> {
  const store = await openStore({ dataDir: join(directory, name), deadlineMs: 30_000, ...more })
  opened.push(store)
  return store
}
const open = (id: string, more: Partial<OpenStoreOptions> = {}) =>
  single(id, { id, members, secret, worker: false, electionTimeoutMs: 1000, ...more })
const openAll = (more: Partial<OpenStoreOptions> = {}) => Promise.all([open('a', more), open('b', more), open('c', more)])
const textAt = async (store: Pick<ManagedStore, 'get'>, key: string) => (await store.get(key))?.text()
const roles = async (store: ManagedStore) => (await store.members()).map(({ name, role }) => `${name} ${role}`).sort()

async function seed(name: string): Promise<void> {
  const store = await single(name)
  await store.put('from', name)
  await store.close()
}

it('every instance can read, write, watch, lock and lead, and one with clientAddress serves clients', async () => {
  const stores = await Promise.all([open('a', { clientAddress: spare }), open('b'), open('c')])
  for (const [at, store] of stores.entries()) {
    const lock = await store.lock('lock')
    expect(await store.increment('n')).toBe(at + 1)
    await lock.release()
    expect(await store.lead('job', async () => at)).toBe(at)
  }
  for (const store of stores) {
    let events = 0
    for await (const _ of store.watch('n', { fromRevision: 1 })) if (++events === 3) break
    expect([events, await textAt(store, 'n')]).toEqual([3, '3'])
  }
  await stores[0].transferLeadership('b')
  for (const protocol of ['balsa', 'etcd'] as const) {
    const client = await connect({ endpoints: [spare], protocol })
    await client.put('via', protocol)
    await client.close()
    expect(await textAt(stores[2], 'via')).toBe(protocol)
  }
  expect(await stores[0].status()).toMatchObject({ name: 'a', ready: true, leader: 'b', clusterVersion: MAX_CLUSTER_VERSION })
  expect(await run(['--endpoints', spare, 'member', 'list'])).toMatchObject({ code: 0, out: expect.stringContaining(members.c) })
})

it('grows a single node into a cluster with its data, and names the missing peers when reopened alone', async () => {
  await seed('a')
  const [a, b, c] = await openAll({ secret: undefined, tls: { ca: pem('ca.pem'), cert: pem('server.pem'), key: pem('server.key') } })
  expect(await roles(c)).toEqual(['a voter', 'b voter', 'c voter'])
  await a.close()
  await b.append('from', '!')
  expect(await textAt(c, 'from')).toBe('a!')
  await Promise.all([b.close(), c.close()])
  const message = expect.stringContaining(`b (${members.b}), c (${members.c})`)
  await expect(single('a')).rejects.toMatchObject({ code: 'IDENTITY_MISMATCH', message })
  await expect(open('a', { openTimeoutMs: 100 })).rejects.toMatchObject({ code: 'DEADLINE', message })
  const waiting = new AbortController()
  const ignore = () => undefined
  const warn = (_: object, text: string) => {
    if (text.includes('is waiting')) waiting.abort()
  }
  const logger = { debug: ignore, info: ignore, warn, error: ignore }
  await expect(open('a', { signal: waiting.signal, logger })).rejects.toMatchObject({ code: 'ABORTED', message })
  await expect(open('b', { dataDir: join(directory, 'a') })).rejects.toMatchObject({ code: 'IDENTITY_MISMATCH' })
})

it("refuses to merge two single nodes into one cluster, and leaves the second node's data unchanged", async () => {
  await Promise.all([seed('a'), seed('b')])
  await open('a')
  await expect(open('b')).rejects.toMatchObject({ code: 'IDENTITY_MISMATCH', hint: expect.stringContaining('Only one instance') })
  expect(await textAt(await single('b'), 'from')).toBe('b')
})

it('times out with an empty data directory if the instances have different secrets', async () => {
  const failures = ['a', 'b'].map((id) => open(id, { secret: id.repeat(32), openTimeoutMs: 1000 }).catch((error: unknown) => error))
  expect(await Promise.all(failures)).toMatchObject(
    [members.b, members.a].map((peer) => ({ code: 'DEADLINE', message: expect.stringContaining(peer) })),
  )
  expect(await readdir(join(directory, 'a'))).toEqual([])
})

it('adds, promotes, removes and replaces members', async () => {
  const [a, b, c] = await openAll()
  await a.put('k', 'v')
  await b.addMember('d', spare, { learner: true })
  const d = await open('d', { members: { ...members, d: spare } })
  await d.append('k', 'w')
  await expect.poll(() => d.promoteMember('d'), { timeout: 30_000 }).toBeUndefined()
  expect(await roles(d)).toContain('d voter')
  const watching = d
    .watch('never')
    [Symbol.asyncIterator]()
    .next()
    .catch((error: unknown) => error)
  await d.removeMember('d')
  expect([await d.stopped, await watching]).toMatchObject([{ code: 'REMOVED' }, { code: 'REMOVED' }])
  await expect(d.get('k')).rejects.toMatchObject({ code: 'REMOVED' })
  await expect(a.removeMember('d')).rejects.toMatchObject({ code: 'MEMBER_UNKNOWN' })
  await c.close()
  await rm(join(directory, 'c'), { recursive: true })
  await a.replaceMember('c')
  expect(await textAt(await open('c'), 'k')).toBe('vw')
  expect(await roles(a)).toEqual(['a voter', 'b voter', 'c voter'])
})

it('writes an owner-only backup that restores to a single node and then grows into a cluster', async () => {
  const store = await open('a', { dataDir: join(directory, 'old'), members: { a: members.a } })
  await store.put('k', 'v')
  const path = join(directory, 'backup')
  expect(await store.backup(path)).toMatchObject({ path, revision: 2 })
  if (process.platform !== 'win32') expect((await stat(path)).mode & 0o077).toBe(0)
  await expect(store.backup(directory)).rejects.toMatchObject({ code: 'INVALID' })
  await expect(store.backup(join(directory, 'missing/backup'))).rejects.toMatchObject({ code: 'UNAVAILABLE' })
  await store.close()
  const restore = ['snapshot', 'restore', path, '--data-dir', join(directory, 'a'), '--bump-revision', '1000000', '--mark-compacted']
  expect(await run(restore)).toMatchObject({ code: 0 })
  const restored = await single('a', { clientAddress: spare })
  expect(await run(['--endpoints', spare, 'get', 'k'])).toMatchObject({ code: 0, out: expect.stringContaining('v') })
  await expect(restored.addMember('b', members.b)).rejects.toMatchObject({ code: 'INVALID' })
  await restored.close()
  expect(await textAt((await openAll())[2], 'k')).toBe('v')
})

it.each([
  [{ secret: 'short' }, 'secret'],
  [{ secret: undefined, insecure: false }, 'peers are not authenticated'],
  [{ secret: 's'.repeat(32), insecure: false, clientAddress: '127.0.0.1:1', clientListen: '0.0.0.0:1' }, 'not loopback'],
  [{ clientListen: '127.0.0.1:1' }, 'need clientAddress'],
  [{ secret: undefined, tls: {} as never }, 'needs ca, cert and key'],
  [{ id: 'x' }, 'does not list'],
])('refuses the options %j before it touches the disk', async (options, message) => {
  await expect(open('a', options)).rejects.toMatchObject({ code: 'CONFIG', message: expect.stringContaining(message) })
  expect(await readdir(directory)).toEqual([])
})
