// @ts-check
/** A new store survives an ample disk that fills at once. The disk is a large tmpfs, which is then shrunk. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, rmSync, statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { openStore, Replica, replicate } from 'balsa'
import { unpack } from '../release/fixtures.mjs'
import { until } from '../support/local-cluster.mjs'
import { HOST, pickPort } from '../support/ports.mjs'
import { Table } from './table-machine.mjs'

/** System programs. They do not come from an npm package. */
const [MOUNT, UMOUNT] = ['mount', 'umount']
const AMPLE = 'size=8g'
const VALUE = 'x'.repeat(400_000)
const root = mkdtempSync(join(tmpdir(), 'balsa-sudden-full-'))
const isMounted = spawnSync(MOUNT, ['-t', 'tmpfs', '-o', `mode=700,${AMPLE}`, 'tmpfs', root]).status === 0
const OPTIONS = { timeout: 120_000, skip: !isMounted && 'mounting a tmpfs needs root, or `unshare -rm`' }

after(() => {
  if (isMounted) execFileSync(UMOUNT, ['-l', root])
  rmSync(root, { recursive: true, force: true })
})

function fillDisk() {
  const { blocks, bfree, bsize } = statfsSync(root)
  execFileSync(MOUNT, ['-o', `remount,size=${(blocks - bfree) * bsize}`, root])
}

const freeDisk = () => execFileSync(MOUNT, ['-o', `remount,${AMPLE}`, root])
const ignore = () => undefined
const logger = { debug: ignore, info: ignore, warn: ignore, error: ignore }

/**
 * @typedef {object} App
 * @property {(key: string, value: string) => Promise<unknown>} set
 * @property {(key: string) => Promise<unknown>} remove
 * @property {(key: string) => Promise<boolean>} has
 * @property {() => Promise<void>} close
 */

/** @param {string} dataDir @param {boolean} shared @returns {Promise<App>} */
async function storeIn(dataDir, shared) {
  const store = await openStore({ dataDir, shared, logger, deadlineMs: 30_000 })
  return {
    set: (key, value) => store.put(key, value),
    remove: (key) => store.delete(key),
    has: async (key) => (await store.get(key)) !== null,
    close: () => store.close(),
  }
}

const members = { a: `${HOST}:${await pickPort()}` }

/** @type {Record<string, (dataDir: string) => Promise<App>>} */
const ENTRY_POINTS = {
  openStore: (dataDir) => storeIn(dataDir, false),
  'a shared store': (dataDir) => storeIn(dataDir, true),

  async replicate(dataDir) {
    const app = await replicate({
      dataDir,
      logger,
      timeoutMs: 30_000,
      initial: { values: /** @type {Map<string, string>} */ (new Map()) },
      commands: {
        set: (state, /** @type {string} */ key, /** @type {string} */ value) => void state.values.set(key, value),
        remove: (state, /** @type {string} */ key) => state.values.delete(key),
      },
    })
    return {
      set: app.commands.set,
      remove: app.commands.remove,
      has: (key) => app.read(({ values }) => values.has(key)),
      close: () => app.close(),
    }
  },

  async Replica(dataDir) {
    const replica = await Replica.open({ id: 'a', insecure: true, members, dataDir, logger, stateMachine: () => new Table() })
    await replica.waitFor('caught-up')
    return {
      set: (key, value) => replica.propose(Buffer.from(`${key}=${value}`)),
      remove: (key) => replica.propose(Buffer.from(key)),
      has: async (key) => (await replica.read(undefined)).includes(key),
      close: () => replica.close(),
    }
  },
}

for (const [name, open] of Object.entries(ENTRY_POINTS)) {
  for (const occasion of ['new', 'reopened']) {
    test(`${name}, ${occasion}: a write on a full disk succeeds or is refused, reads work, and writes resume`, OPTIONS, async (context) => {
      const dataDir = mkdtempSync(join(root, 'data-'))
      if (occasion === 'reopened') await (await open(dataDir)).close()
      const app = await open(dataDir)
      context.after(() => {
        freeDisk()
        return app.close()
      })
      await app.set('first', '')
      fillDisk()
      let count = 0
      const write = async () => {
        for (; ; count++) await app.set(`key${count}`, VALUE)
      }
      await assert.rejects(write(), { code: 'NO_SPACE' })
      assert.ok(await app.has('first'))
      for (let at = 0; at <= count; at++) assert.equal(await app.has(`key${at}`), at < count)
      freeDisk()
      await until(() => app.set('after', '').then(() => true, ignore), { what: 'writes to resume', timeoutMs: 60_000 })
    })
  }

  test(`${name}, closed while young: opens on a full disk, reads, deletes, and loses nothing`, OPTIONS, async (context) => {
    const dataDir = mkdtempSync(join(root, 'data-'))
    let app = await open(dataDir)
    context.after(() => {
      freeDisk()
      return app.close()
    })
    await app.set('kept', '')
    await app.set('deleted', '')
    await app.close()
    fillDisk()
    app = await open(dataDir)
    assert.ok(await app.has('kept'))
    await app.remove('deleted')
    // A store lacks its reserve, and so refuses writes at once. The others use the room in their log.
    const isStore = /store/i.test(name)
    let count = 0
    const write = async () => {
      for (; ; count++) await app.set(`key${count}`, VALUE)
    }
    await assert.rejects(write(), { code: 'NO_SPACE' })
    assert.equal(count === 0, isStore)
    assert.ok(await app.has('kept'))
    freeDisk()
    await until(() => app.set('after', '').then(() => true, ignore), { what: 'writes to resume', timeoutMs: 60_000 })
    await app.close()
    app = await open(dataDir)
    assert.deepEqual(await Promise.all(['kept', 'deleted', 'key0', 'after'].map(app.has)), [true, false, !isStore, true])
  })
}

test('a young store on a full disk deletes all its keys, and opens again', OPTIONS, async (context) => {
  context.after(freeDisk)
  const dataDir = mkdtempSync(join(root, 'data-'))
  const young = await openStore({ dataDir, logger })
  await Promise.all(Array.from({ length: 150 }, (_, at) => young.put(`key${at}`, 'value')))
  await young.close()
  fillDisk()
  const first = await openStore({ dataDir, logger })
  context.after(() => first.close())
  for (let at = 1; at < 150; at++) await first.delete(`key${at}`)
  await first.close()
  const second = await openStore({ dataDir, logger })
  context.after(() => second.close())
  assert.equal((await second.get('key0'))?.text(), 'value')
})

test('a small log of 0.9.0 serves reads while it has room, and then the opening fails with NO_SPACE', OPTIONS, async (context) => {
  context.after(freeDisk)
  const dataDir = mkdtempSync(join(root, 'data-'))
  cpSync(join((await unpack('0.9.0', 'small-log')).directory, 'data'), dataDir, { recursive: true })
  let reads = 0
  const read = async () => {
    const store = await openStore({ dataDir, logger, openTimeoutMs: 500 })
    const entry = await store.get('key')
    await store.close()
    assert.equal(entry?.text(), 'value')
  }
  const readOnFullDisk = async () => {
    for (; reads < 200; reads++) {
      fillDisk()
      await read()
    }
  }
  await assert.rejects(readOnFullDisk(), { code: 'NO_SPACE', message: /the disk of .* is full/ })
  assert.ok(reads > 0)
  freeDisk()
  await read()
})
