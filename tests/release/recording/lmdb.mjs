/** Fixtures for states of the LMDB file that ordinary small loads do not reach. */
import assert from 'node:assert/strict'
import { rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { contents, keyOf, using } from '../fixture-programs.mjs'
import { releasedBuild } from '../released-build.mjs'
import { fill, putAll } from './keys.mjs'
import { restart, startOld } from './members.mjs'

const hostFile = (release, path) => join(releasedBuild(release).root, 'packages/host/dist', path)

/** A stopped member of 0.1.0 whose change buffer is not empty. */
export async function changeBuffer(old) {
  const cluster = await startOld(old, { size: 1 })
  const [[n1], { endpoints }] = [cluster.members, cluster]
  await using(old.balsa.connect({ endpoints }), (store) => fill(store, 5000))
  await cluster.stop(n1, 60_000)

  // Lower the thresholds, so that hundreds of writes fill the change buffer instead of millions. They do not affect the file format.
  n1.program = resolve('eager-balsad.mjs')
  writeFileSync(
    n1.program,
    `import { THRESHOLDS } from ${JSON.stringify(hostFile('0.1.0', 'lmdb/lmdb-options.js'))}
THRESHOLDS.threadChanges = 10
Object.assign(THRESHOLDS.buffer, { heavyChanges: 10, scatteredKeys: 4, runChanges: 32 })
await import(${JSON.stringify(join(old.root, 'packages/balsa/dist/bin/balsad.js'))})`,
  )
  await restart(cluster, n1)
  const expected = await using(old.balsa.connect({ endpoints }), async (store) => {
    const scattered = Array.from({ length: 250 }, (_, at) => 20 * at)
    await putAll(store, scattered, 'second')
    await store.delete(keyOf(1010))
    return contents(store)
  })
  await cluster.stop(n1, 60_000)
  rmSync(n1.program)
  const { LmdbBackend, NodeFileSystem } = await import(hostFile('0.1.0', 'index.js'))
  const tables = await LmdbBackend.open({ fileSystem: new NodeFileSystem(), directory: resolve('n1/tables') })
  const { bufferedChanges } = tables
  await tables.close({ flush: false })
  assert.ok(bufferedChanges > 0, 'the change buffer is in use')
  return expected
}

/**
 * Two files of 0.2.0 whose digests 0.1.0 has left stale after a rollback. It has written to `written`. In `merged` it stopped after merging
 * the buffered changes, before its last transaction.
 */
export async function staleDigests() {
  const { BUFFER_LIMITS } = await import(hostFile('0.2.0', 'storage/change-buffer/limits.js'))
  const buffer = { ...BUFFER_LIMITS, heavyChanges: 50, scatteredKeys: 1, runChanges: 30 }
  async function write(release, name, steps) {
    const { LmdbBackend, NodeFileSystem } = await import(hostFile(release, 'index.js'))
    const options = { fileSystem: new NodeFileSystem(), directory: resolve(name, 'tables'), threadChanges: 50, maxDelayMs: 3_600_000 }
    return using(LmdbBackend.open({ ...options, buffer }), async (backend) => {
      for (const step of steps) {
        backend.write(backend.appliedIndex + 1, (batch) => {
          for (let at = 0; at < 2000; at += step) batch.put('current', `key${at}`, Buffer.from(`${step}`))
        })
        await backend.flush()
      }
      if (steps.length === 2) assert.ok(backend.bufferedChanges > 0, 'the change buffer is in use')
      const entries = backend.page('current', { from: '', to: null }, 5000).map(({ key, value }) => `${key}=${Buffer.from(value)}`)
      return { appliedIndex: backend.appliedIndex, entries }
    })
  }
  await write('0.2.0', 'written', [1])
  const written = await write('0.1.0', 'written', [15])

  const merged = await write('0.2.0', 'merged', [1, 20])
  await write('0.1.0', 'merged', [])
  const { LmdbFile } = await import(hostFile('0.1.0', 'lmdb/lmdb-file.js'))
  const file = LmdbFile.open({ path: resolve('merged/tables/state-00000001.mdb') })
  // An empty key makes the last transaction fail. The earlier ones, which merge the buffered changes, have then committed.
  await assert.rejects(file.appendPacked([Uint8Array.of(1, 0, 0, 0, 4, 0, 0, 0, 0, 0, 0, 0)], new Set(), 3))
  await file.close()
  return { written, merged }
}
