// @ts-check
/** A new store's log is small, but it survives an ample disk that fills at once. The disk is a large tmpfs, which is then shrunk. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { openStore, replicate } from 'balsa'
import { until } from '../support/local-cluster.mjs'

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
 * @typedef {{ set(key: string, value: string): Promise<unknown>, has(key: string): Promise<boolean>, close(): Promise<void> }} App
 * @type {Record<string, (dataDir: string) => Promise<App>>}
 */
const ENTRY_POINTS = {
  async openStore(dataDir) {
    const store = await openStore({ dataDir, logger, deadlineMs: 30_000 })
    return { set: (key, value) => store.put(key, value), has: async (key) => (await store.get(key)) !== null, close: () => store.close() }
  },

  async replicate(dataDir) {
    const app = await replicate({
      dataDir,
      logger,
      timeoutMs: 30_000,
      initial: { values: /** @type {Map<string, string>} */ (new Map()) },
      commands: { set: (state, /** @type {string} */ key, /** @type {string} */ value) => void state.values.set(key, value) },
    })
    return { set: app.commands.set, has: (key) => app.read(({ values }) => values.has(key)), close: () => app.close() }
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
}
