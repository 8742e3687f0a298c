// @ts-check
/** Tests every entry point on a tmpfs too small for its usual log. The log is compacted early, and a full member can shrink its state. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, statfsSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { connect, openStore, Replica, replicate } from 'balsa'
import { until } from '../support/local-cluster.mjs'
import { HOST, pickPort } from '../support/ports.mjs'
import { balsad, freeUrl } from './deployment.mjs'
import { Table } from './table-machine.mjs'

/** System programs. They do not come from an npm package. */
const [MOUNT, UMOUNT] = ['mount', 'umount']
const DISK_MIB = 64
const VALUE = 'x'.repeat(400_000)
const FULL = { code: 'NO_SPACE' }
const root = mkdtempSync(join(tmpdir(), 'balsa-full-log-'))
const mount = (/** @type {string} */ path) =>
  spawnSync(MOUNT, ['-t', 'tmpfs', '-o', `mode=700,size=${DISK_MIB}m`, 'tmpfs', path]).status === 0
const mounted = mount(root) ? [root] : []
const OPTIONS = { timeout: 120_000, skip: mounted.length === 0 && 'mounting a tmpfs needs root, or `unshare -rm`' }

after(() => {
  for (const path of mounted.reverse()) execFileSync(UMOUNT, ['-l', path])
  rmSync(root, { recursive: true, force: true })
})

function newDisk() {
  const path = mkdtempSync(join(root, 'disk-'))
  assert.ok(mount(path))
  mounted.push(path)
  return path
}

/** Erases the log's last sync marker, as a power loss does, and leaves 1 MiB free. @param {string} dataDir */
function losePowerWhenFull(dataDir) {
  const path = join(
    dataDir,
    readdirSync(dataDir)
      .sort()
      .findLast((name) => name.startsWith('wal-')) ?? '',
  )
  const bytes = readFileSync(path)
  writeFileSync(path, bytes.fill(0, 512 * Math.floor(bytes.findLastIndex((byte) => byte !== 0) / 512)))
  const { bavail, bsize } = statfsSync(dataDir)
  writeFileSync(join(dataDir, 'ballast'), Buffer.alloc(bavail * bsize - 2 ** 20))
}

const ignore = () => undefined
const logger = { debug: ignore, info: ignore, warn: ignore, error: ignore }

/**
 * @typedef {Record<'set' | 'remove', (key: string) => Promise<unknown>> & { keys(): Promise<string[]>, close(): Promise<void> }} App
 * @type {Record<string, (dataDir: string, port: number) => Promise<App>>}
 */
const ENTRY_POINTS = {
  async replicate(dataDir) {
    const app = await replicate({
      dataDir,
      logger,
      timeoutMs: 60_000,
      snapshots: { maxLogBytes: 2 * DISK_MIB * 2 ** 20 },
      initial: { values: /** @type {Map<string, string>} */ (new Map()), removals: 0 },
      commands: {
        set: (state, /** @type {string} */ key, /** @type {string} */ value) => void state.values.set(key, value),
        remove: (state, /** @type {string} */ key) => state.values.delete(key) && ++state.removals,
      },
    })
    let count = 0
    return {
      set: (key) => app.commands.set(key, VALUE + count++),
      remove: (key) => app.commands.remove(key),
      keys: () => app.read(({ values }) => [...values.keys()]),
      close: () => app.close(),
    }
  },

  async Replica(dataDir, port) {
    const members = { a: `${HOST}:${port}` }
    const replica = await Replica.open({
      id: 'a',
      insecure: true,
      members,
      dataDir,
      logger,
      stateMachine: () => new Table(),
      exactlyOnce: true,
    })
    await replica.waitFor('caught-up')
    return {
      set: (key) => replica.propose(Buffer.from(`${key}=${VALUE}`)),
      remove: (key) => replica.propose(Buffer.from(key)),
      keys: () => replica.read(undefined),
      close: () => replica.close(),
    }
  },
}

for (const [name, open] of Object.entries(ENTRY_POINTS)) {
  /** @param {import('node:test').TestContext} context */
  const start = async (context) => {
    const [dataDir, port] = [newDisk(), await pickPort()]
    const site = {
      dataDir,
      app: await open(dataDir, port),
      /** The keys that `fill` has added. @type {string[]} */
      added: [],
      async fill() {
        for (const key = () => `key${site.added.length}`; ; site.added.push(key())) await site.app.set(key())
      },
      async restart(/** @type {(dataDir: string) => void} */ meanwhile = ignore) {
        await site.app.close()
        meanwhile(dataDir)
        site.app = await open(dataDir, port)
      },
      resumes: () => until(() => site.app.set('same').then(() => true, ignore), { what: 'writes to resume', timeoutMs: 60_000 }),
    }
    context.after(() => site.app.close())
    return site
  }

  test(`${name} compacts its log early on a disk that is smaller than its log limit`, OPTIONS, async (context) => {
    const site = await start(context)
    for (let at = 0; at < 250; at++) await site.app.set('same')
    await site.restart()
    assert.deepEqual(await site.app.keys(), ['same'])
  })

  test(`${name} serves reads after a power loss on a nearly full disk`, OPTIONS, async (context) => {
    const site = await start(context)
    await site.app.set('same')
    await site.restart(losePowerWhenFull)
    assert.deepEqual(await site.app.keys(), ['same'])
  })

  test(`${name} shrinks a state that has filled the disk, even after a restart, and resumes`, OPTIONS, async (context) => {
    const site = await start(context)
    await assert.rejects(site.fill(), FULL)
    await site.app.remove('key0')
    await site.restart()
    assert.deepEqual(await site.app.keys(), site.added.slice(1))
    await assert.rejects(site.fill(), FULL)
    for (const key of site.added.slice(1, -1)) await site.app.remove(key)
    await site.resumes()
    await site.restart()
    assert.deepEqual(await site.app.keys(), [site.added.at(-1), 'same'])
  })

  test(`${name} restarts and serves reads on a disk that another program has filled, and resumes`, OPTIONS, async (context) => {
    const site = await start(context)
    const ballast = join(site.dataDir, 'ballast')
    const takeAllSpace = () =>
      assert.throws(() => writeFileSync(ballast, Buffer.alloc(DISK_MIB * 2 ** 20), { flag: 'a' }), { code: 'ENOSPC' })
    await site.app.set('same')
    takeAllSpace()
    await assert.rejects(site.fill(), FULL)
    await site.app.remove('key0')
    takeAllSpace()
    await site.restart()
    assert.deepEqual(await site.app.keys(), ['same', ...site.added.slice(1)])
    rmSync(ballast)
    await site.resumes()
  })
}

test('replicate resumes after a command whose changes have filled the disk halfway through', OPTIONS, async (context) => {
  const app = await replicate({
    dataDir: newDisk(),
    logger,
    timeoutMs: 60_000,
    initial: { text: '' },
    commands: { grow: (state, /** @type {number} */ length) => void (state.text += 'x'.repeat(length)) },
  })
  context.after(() => app.close())
  await assert.rejects(app.commands.grow(50_000_000), FULL)
  await until(() => app.commands.grow(1).then(() => true, ignore), { what: 'writes to resume', timeoutMs: 20_000 })
  await until(() => app.commands.grow(1).then(() => true, ignore), { what: 'a further write', timeoutMs: 20_000 })
  assert.equal(await app.read(({ text }) => text), 'xx')
})

/** @type {Record<string, (dataDir: string, context: import('node:test').TestContext) => Promise<import('balsa').KeyValueStore>>} */
const STORES = {
  'a single store': (dataDir) => openStore({ dataDir, logger }),
  'a clustered store': async (dataDir) =>
    openStore({ dataDir, logger, id: 'a', insecure: true, members: { a: `${HOST}:${await pickPort()}` } }),
  async balsad(dataDir, context) {
    const url = await freeUrl()
    const member = await balsad(root, [`--data-dir=${dataDir}`, `--listen-client-urls=${url}`, `--listen-peer-urls=${await freeUrl()}`])
    context.after(() => member.end('SIGKILL'))
    return connect({ endpoints: [url] })
  },
}

for (const [name, open] of Object.entries(STORES)) {
  test(`${name} compacts its log and its history early`, OPTIONS, async (context) => {
    const store = await open(newDisk(), context)
    try {
      // A tmpfs can fill faster than any disk, so a write may be refused while the member frees space.
      const put = () => until(() => store.put('same', VALUE).then(() => true, ignore), { what: 'space for a put', timeoutMs: 60_000 })
      for (let at = 0; at < 250; at++) await put()
      await assert.rejects(store.get('same', { revision: 2 }), { code: 'COMPACTED' })
    } finally {
      await store.close()
    }
  })
}

test('a store serves reads after a power loss on a nearly full disk', OPTIONS, async (context) => {
  const dataDir = newDisk()
  const first = await openStore({ dataDir, logger })
  await first.put('key', 'value')
  await first.close()
  losePowerWhenFull(dataDir)
  const store = await openStore({ dataDir, logger })
  context.after(() => store.close())
  assert.equal((await store.get('key'))?.text(), 'value')
  assert.equal(readdirSync(dataDir).filter((name) => name.startsWith('wal-')).length, 2)
})
