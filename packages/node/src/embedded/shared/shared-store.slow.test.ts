/** Several openings in one process. tests/process has those that need processes and threads. */
import { readdir, rm, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { SocketsDirectory } from '@balsa/host/internal'
import { adapterLinkOf } from '@balsa/kv/internal'
import { MAX_CLUSTER_VERSION } from '@balsa/machine/internal'
import { SILENT_LOGGER } from '@balsa/raft/internal'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { temporaryDirectory } from '../../local-cluster.test-support.js'
import { openStore, type OpenStoreOptions } from '../../open-store.js'
import type { ManagedStore } from '../managed-store.js'
import { greet, reply } from './handshake.js'
import { drawMemberName, MEMBER_PREFIX, memberPrefixOf } from './openings.js'

const PATIENTLY = { timeout: 60_000 }
let [parent, dataDir] = ['', '']
const stores: ManagedStore[] = []
const warnings: string[] = []

beforeEach(async () => {
  parent = await temporaryDirectory()
  dataDir = join(parent, 'a path that is too long for a socket address '.repeat(2).trim())
  warnings.length = 0
})
afterEach(async () => {
  for (const store of stores.splice(0).reverse()) await store.close()
  await rm(parent, { recursive: true })
})

async function open(options: Partial<OpenStoreOptions> = {}): Promise<ManagedStore> {
  const logger = { ...SILENT_LOGGER, warn: (_fields: object, message: string) => void warnings.push(message) }
  const store = await openStore({ dataDir, shared: true, worker: false, deadlineMs: 60_000, logger, ...options })
  stores.push(store)
  return store
}

it('keeps the calls, watches and locks of the others when the member closes', async () => {
  const [first, second] = [await open(), await open()]
  const held = await second.lock('report', { ttlMs: 120_000 })
  const watch = await second.startWatch('n')
  const expected = Array.from({ length: 300 }, (_, at) => at + 1)
  const before = expected.slice(0, 200).map(() => second.increment('n'))
  const backup = second.backup(join(parent, 'saved'))
  await first.close()
  expect(await Promise.all([...before, ...expected.slice(200).map(() => second.increment('n'))])).toEqual(expected)
  const seen = []
  for await (const event of watch) if (event.type === 'put' && seen.push(Number(event.entry.text())) === expected.length) break
  expect(seen).toEqual(expected)
  await second.put('fenced', 'yes', { fence: held.fence })
  expect((await backup).bytes).toBeGreaterThan(0)
  await held.release()
})

it('keeps a quiet watch and subscription through a takeover that follows a compaction', async () => {
  const [first, second] = [await open(), await open()]
  const [watch, messages] = [await second.startWatch('quiet'), await second.channel('news').subscribe()]
  await first.put('busy', 'one')
  await first.compact((await first.put('busy', 'two')).revision)
  await first.close()
  await second.put('quiet', 'at last')
  await second.channel('news').publish('hello')
  expect((await watch[Symbol.asyncIterator]().next()).value).toMatchObject({ type: 'put' })
  expect((await messages[Symbol.asyncIterator]().next()).value).toBe('hello')
})

/** Waits until each store has completed a call, and returns the one that runs the member. */
async function hostAmong(all: readonly ManagedStore[]): Promise<ManagedStore | undefined> {
  await Promise.all(all.map((store) => store.increment('n')))
  const names = await readdir(join(dataDir, 'balsa-sockets'))
  return all.find((store) => names.some((name) => name.startsWith(memberPrefixOf(adapterLinkOf(store)?.incarnation?.token ?? ''))))
}

/** Opens a store whose file time is later than that of all earlier ones. In one process, two openings can otherwise fall into one tick. */
async function openLater(): Promise<ManagedStore> {
  const fileTime = async (): Promise<number> => {
    await writeFile(join(parent, 'clock'), 'tick')
    return (await stat(join(parent, 'clock'))).mtimeMs
  }
  const before = await fileTime()
  await expect.poll(fileTime, { ...PATIENTLY, interval: 1 }).toBeGreaterThan(before)
  return open()
}

/** Opens a store and closes the oldest of `queue`, `count` times. Returns how often the member has moved. */
async function movesWhileReplacing(queue: ManagedStore[], count: number, lasting: readonly ManagedStore[] = []): Promise<number> {
  let moves = 0
  for (let round = 0; round < count; round++) {
    queue.push(await openLater())
    const host = await hostAmong([...lasting, ...queue])
    const oldest = queue.shift()
    if (oldest === host) moves++
    await oldest?.close()
    await hostAmong([...lasting, ...queue])
  }
  return moves
}

it('settles the member in a restarted server, among scripts that come and go', async () => {
  const [former, ...scripts] = [await openLater(), await openLater(), await openLater(), await openLater()]
  await former.close()
  await hostAmong(scripts)
  const server = await openLater()
  // The newest script of before the restart passes the member to the newest of after it, which passes it to the server.
  expect(await movesWhileReplacing(scripts, 12, [server])).toBe(2)
  expect((await hostAmong([server, ...scripts])) === server).toBe(true)
})

it('moves the member once in each rolling deploy', async () => {
  const workers = [await openLater(), await openLater(), await openLater(), await openLater()]
  expect([await movesWhileReplacing(workers, 4), await movesWhileReplacing(workers, 4)]).toEqual([1, 1])
})

it('creates one store if all open at once', async () => {
  const all = await Promise.all([open(), open(), open(), open()])
  expect(new Set(await Promise.all(all.map((store) => store.increment('n'))))).toEqual(new Set([1, 2, 3, 4]))
})

it('gives an opening that does not run the member the management calls', async () => {
  const [first, second] = [await open(), await open()]
  const { revision } = await first.put('a', 'one')
  expect(await second.status()).toMatchObject({ ready: true, name: (await first.status()).name })
  expect(await second.members({ deadlineMs: Infinity })).toHaveLength(1)
  expect(await second.metrics()).toContain('balsa_')
  expect(await second.backup(join(parent, 'saved'))).toMatchObject({ revision })
  await expect(second.backup(join(parent, 'missing', 'saved'))).rejects.toMatchObject({ code: 'UNAVAILABLE' })
  await expect(second.removeMember('nobody')).rejects.toMatchObject({ code: 'MEMBER_UNKNOWN' })
  await second.close()
  await expect(second.status()).rejects.toMatchObject({ code: 'STOPPED' })
})

it('opens an existing single node, which excludes and is excluded without the option', async () => {
  const locked = { code: 'LOCKED', hint: expect.stringContaining('shared: true') }
  const plain = await open({ shared: false })
  await plain.increment('n')
  await expect(open()).rejects.toMatchObject(locked)
  const waiting = open({ waitForDataDirMs: 60_000 })
  await plain.close()
  const shared = await waiting
  await shared.increment('n')
  await expect(open({ shared: false })).rejects.toMatchObject(locked)
  await shared.close()
  expect(await readdir(join(dataDir, 'balsa-sockets'))).toEqual([])
  expect(await (await open({ shared: false })).increment('n')).toBe(3)
})

it('refuses the option for a cluster, before it creates anything', async () => {
  const cluster = { members: { a: '127.0.0.1:7101' }, secret: 's'.repeat(32) }
  const refusal = { code: 'CONFIG', message: 'openStore: shared cannot be combined with members' }
  await expect(open({ ...cluster, id: 'a' })).rejects.toMatchObject(refusal)
  await expect(open({ ...cluster, clientIfUnlisted: true })).rejects.toMatchObject(refusal)
  expect(await readdir(parent)).toEqual([])
})

it('warns of other options, and applies those of the opening that takes over', async () => {
  const differences = () => warnings.splice(0).filter((message) => message.includes('the options of process'))
  const [first, second] = [await open(), await open({ quotaBackendBytes: 2 ** 30 })]
  expect(differences()).toEqual([expect.stringContaining('quotaBackendBytes is not set there, and 1073741824 here')])
  await first.close()
  await second.status()
  await open({ quotaBackendBytes: 2 ** 30, deadlineMs: 50_000 })
  expect(differences()).toEqual([])
})

it('raises the cluster version only when every opening can run it', async () => {
  const older = { maxClusterVersion: MAX_CLUSTER_VERSION - 1 }
  const [first, second, newer] = [await open(older), await open(older), await open()]
  await first.close()
  await second.put('a', 'one')
  expect(await newer.status()).toMatchObject({ clusterVersion: older.maxClusterVersion })
  await second.close()
  await expect.poll(async () => (await newer.status()).clusterVersion, PATIENTLY).toBe(MAX_CLUSTER_VERSION)
  await expect(open(older)).rejects.toMatchObject({ code: 'NEWER_VERSION' })
})

it('takes only a closed opening for dead', async () => {
  const [first, second] = [await open(), await open()]
  const hasEnded = () => adapterLinkOf(first)?.incarnation?.hasEnded(adapterLinkOf(second)?.incarnation?.id ?? '')
  expect(await hasEnded()).toBe(false)
  await second.close()
  expect(await hasEnded()).toBe(true)
})

it('restores sockets that another program has deleted', async () => {
  await (await open()).increment('n')
  const folder = join(dataDir, 'balsa-sockets')
  const names = await readdir(folder)
  for (const name of names) await rm(join(folder, name))
  await expect.poll(() => readdir(folder), PATIENTLY).toEqual(names)
  expect(await (await open()).increment('n')).toBe(2)
})

it('admits neither a caller nor a member that has not read the directory', async () => {
  await open()
  const sockets = await SocketsDirectory.open(dataDir)
  const attempts = sockets.list(MEMBER_PREFIX).map((entry) => greet(sockets.connect(entry), drawMemberName('test'), { purpose: 'store' }))
  await expect(Promise.all(attempts)).rejects.toThrow()
  const name = drawMemberName('test')
  const stop = await sockets.listen(name, (socket) => reply(socket.resume(), drawMemberName('test'), {}))
  await expect(greet(sockets.connect({ name, pid: process.pid }), name, { purpose: 'store' })).rejects.toThrow('closed')
  await stop?.()
  await sockets.close()
})

it('gives up its claim while it waits for a process that does not share', async () => {
  const plain = await open({ shared: false })
  const waiting = open({ waitForDataDirMs: 60_000 })
  const claims = async () => (await readdir(join(dataDir, 'balsa-sockets')).catch(() => [])).filter((name) => /^m-\w{4}-/.test(name))
  await expect.poll(() => warnings.some((message) => message.includes('waiting for the data directory')), PATIENTLY).toBe(true)
  expect(await claims()).toEqual([])
  await plain.close()
  expect(await (await waiting).increment('n')).toBe(1)
})
