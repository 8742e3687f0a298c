// @ts-check
/** History alone never stops a store: not in short programs, not on the member with the smallest volume, and not under a quota. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdirSync, mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { openStore } from '../../packages/balsa/dist/index.js'
import { codeOf } from '../docs/blocks.mjs'
import { evaluate } from '../docs/evaluate.mjs'
import { until } from '../support/local-cluster.mjs'
import { freePorts } from '../support/ports.mjs'

/** System programs. They do not come from an npm package. */
const [MOUNT, UMOUNT, MKFS, BTRFS] = ['mount', 'umount', 'mkfs.btrfs', 'btrfs']
const root = mkdtempSync(join(tmpdir(), 'balsa-history-'))
/** @type {string[]} */
const mounted = []
const skip = volume('probe', 1) === '' && 'mounting a tmpfs needs root, or `unshare -rm`'
const VALUE = randomBytes(100_000)

after(() => {
  for (const path of mounted) execFileSync(UMOUNT, ['-l', path])
  rmSync(root, { recursive: true, force: true })
})

/** Returns the mount point, or '' after a failure. @param {string} name @param {string[]} source */
function mount(name, source) {
  const path = join(root, name)
  mkdirSync(path, { mode: 0o700 })
  if (spawnSync(MOUNT, [...source, path]).status !== 0) return ''
  mounted.push(path)
  return path
}

/** @param {string} name @param {number} mebibytes */
function volume(name, mebibytes) {
  return mount(name, ['-t', 'tmpfs', '-o', `mode=700,size=${mebibytes}m`, 'tmpfs'])
}

/** Overwrites twenty keys of 100 KB. @param {import('../../packages/balsa/dist/index.js').KeyValueStore} store @param {number} megabytes */
async function overwrite(store, megabytes) {
  for (let at = 0; at < 10 * megabytes; at++) await store.put(`key${at % 20}`, VALUE)
}

test('a program that runs for a moment compacts early, run after run', { skip }, async () => {
  const dataDir = volume('short', 100)
  for (let run = 0; run < 40; run++) {
    const store = await openStore({ dataDir })
    try {
      await overwrite(store, 4)
    } finally {
      await store.close()
    }
  }
})

test('the voter with the smallest volume has the history compacted', { skip }, async (context) => {
  const ports = await freePorts(3)
  const members = Object.fromEntries(['a', 'b', 'c'].map((id, at) => [id, `127.0.0.1:${ports[at]}`]))
  /** @param {string} id @param {number} mebibytes */
  const open = (id, mebibytes) => openStore({ dataDir: volume(id, mebibytes), id, members, insecure: true, deadlineMs: 60_000 })
  const stores = await Promise.all([open('a', 600), open('b', 600), open('c', 100)])
  context.after(() => Promise.all(stores.map((store) => store.close())))
  const [a, , c] = stores
  await overwrite(a, 120)
  await until(() => c.put('last', 'word').catch(() => null), { what: 'a put on the small member' })
  await assert.rejects(c.get('key0', { revision: 2 }), { code: 'COMPACTED' })
})

test('a retention applies although the store is reopened more often', async () => {
  const dataDir = join(root, 'retention')
  const open = () => openStore({ dataDir, autoCompaction: { mode: 'periodic', retentionMs: 4000 } })
  let first = 0
  const isCompacted = async () => {
    const store = await open()
    try {
      const { revision } = await store.put('key', 'value')
      first ||= revision
      await sleep(200)
      return await store.get('key', { revision: first }).then(
        () => false,
        ({ code }) => code === 'COMPACTED',
      )
    } finally {
      await store.close()
    }
  }
  await until(isCompacted, { what: 'the first revision to be compacted', timeoutMs: 60_000 })
})

test("the manual's example makes room on a disk that is full of keys", { skip }, async (context) => {
  const example = `${codeOf('docs/disk-failures.md#full-disk', 'js')}\nexport { store, save }`
  const { store, save } = await evaluate(example, { dataDir: volume('manual', 100), require: () => ({ openStore }) })
  context.after(() => store.close())
  await store.put('kept', 'yes')
  let count = 0
  while (await save(`cache/${count}`, VALUE)) count++
  assert.equal(await store.get('cache/0'), null)
  await until(() => save('after', VALUE), { what: 'writes to resume', timeoutMs: 90_000 })
  assert.equal((await store.get('kept'))?.text(), 'yes')
})

/** Returns a subvolume with a quota of 100 MB, as LXD gives to a container, or '' if btrfs is not available. */
function quotaVolume() {
  const image = join(root, 'btrfs.img')
  writeFileSync(image, '')
  truncateSync(image, 2 ** 31)
  const path = spawnSync(MKFS, ['-q', image]).status === 0 ? mount('btrfs', ['-o', 'loop', image]) : ''
  if (path === '') return ''
  const subvolume = join(path, 'container')
  execFileSync(BTRFS, ['quota', 'enable', path])
  execFileSync(BTRFS, ['subvolume', 'create', subvolume])
  execFileSync(BTRFS, ['qgroup', 'limit', '100M', subvolume])
  return subvolume
}

const quota = skip ? '' : quotaVolume()

test('a quota counts as a full disk', { skip: quota === '' && 'needs root, btrfs-progs and btrfs in the kernel' }, async (context) => {
  /** @type {string[]} */
  const logged = []
  /** @param {object} fields */
  const log = (fields, text = '') => void logged.push(`${text} ${JSON.stringify(fields)}`)
  const store = await openStore({ dataDir: join(quota, 'data'), logger: { debug: () => undefined, info: log, warn: log, error: log } })
  context.after(() => store.close())
  /** @param {string} key */
  const put = (key) =>
    store.put(key, VALUE).catch(async (error) => {
      assert.notEqual(error.family, 'fatal', error.message)
      assert.equal((await store.get('key0', { consistency: 'stale' }))?.value.length, VALUE.length)
      return null
    })
  for (let at = 0; at < 1200; at++)
    await until(() => put(`key${at % 20}`), { what: `space for put ${at}`, timeoutMs: 100_000, intervalMs: 200 }).catch((error) =>
      assert.fail(`${error.message}\n${logged.join('\n')}`),
    )
  assert.match(logged.join('\n'), /the disk is full.*quota/)
})
