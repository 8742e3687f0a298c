// @ts-check
/** Release 0.9.0 began a log with small segments. This release continues such a log with whole ones, and 0.9.0 still opens it. */
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { openStore } from 'balsa'
import { clusterVersionOf, releasedBuild } from './released-build.mjs'

const KIB = 1024
const VALUE = 'x'.repeat(300 * KIB)

test('0.9.0 and this release take turns on a directory with small segments', async (context) => {
  const dataDir = mkdtempSync(join(tmpdir(), 'balsa-small-segments-'))
  context.after(() => rmSync(dataDir, { recursive: true, force: true }))
  /** @type {typeof openStore} */
  const openEarlier = (await import(releasedBuild('0.9.0').index)).openStore
  /** @type {string[]} */
  const written = []
  /**
   * Checks the earlier values, adds new ones, and returns the segments' sizes in KiB.
   * @param {typeof openStore} open @param {string[]} values
   */
  const visit = async (open, ...values) => {
    const store = await open({ dataDir, maxClusterVersion: clusterVersionOf('0.9.0') })
    try {
      for (const [at, value] of written.entries()) assert.ok((await store.get(`key${at}`))?.text() === value, `key${at}`)
      for (const value of values) await store.put(`key${written.push(value) - 1}`, value)
    } finally {
      await store.close()
    }
    const segments = readdirSync(dataDir).filter((name) => name.startsWith('wal-'))
    return segments.sort().map((name) => statSync(join(dataDir, name)).size / KIB)
  }
  assert.deepEqual(await visit(openEarlier, 'first', VALUE), [64, KIB])
  assert.equal((await visit(openStore, 'second')).at(-1), 16 * KIB)
  await visit(openEarlier, VALUE)
  await visit(openStore)
})
