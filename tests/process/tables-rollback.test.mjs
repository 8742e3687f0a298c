// @ts-check
/** Data files pass between this release and 0.1.0, which does not maintain their digests. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import * as current from '../../packages/host/dist/index.js'
import { BUFFER_LIMITS } from '../../packages/host/dist/storage/change-buffer/limits.js'
import { releasedBuild } from '../release/released-build.mjs'

const build = releasedBuild()
const load = (/** @type {string} */ path) => import(pathToFileURL(join(build.root, 'packages/host/dist', path)).href)
/** @type {typeof current} */
const released = await load('index.js')
const root = mkdtempSync(join(tmpdir(), 'balsa-rollback-'))
after(() => rmSync(root, { recursive: true }))
const buffer = { ...BUFFER_LIMITS, heavyChanges: 50, scatteredKeys: 1, runChanges: 30 }

/** @param {typeof current} release @param {string} name */
const open = ({ LmdbBackend, NodeFileSystem }, name) =>
  LmdbBackend.open({
    fileSystem: new NodeFileSystem(),
    directory: join(root, name, 'tables'),
    threadChanges: 50,
    buffer,
    maxDelayMs: 3_600_000,
  })
const isStale = async (/** @type {string} */ name) => (await current.verifyTables(join(root, name)))?.rebuiltDigests !== null
const contentOf = (/** @type {current.LmdbBackend} */ backend) => backend.page('current', { from: '', to: null }, 5000)

/** Writes every `step`-th key and returns the content. @param {current.LmdbBackend} backend @param {number} step */
async function write(backend, step) {
  backend.write(backend.appliedIndex + 1, (batch) => {
    for (let at = 0; at < 2000; at += step) batch.put('current', `key${at}`, Buffer.from(`${step}`))
  })
  await backend.flush()
  return contentOf(backend)
}

test('upgrades and rollbacks alternate on one file', async () => {
  /** @type {unknown} */
  let content = []
  for (const [round, release] of [released, current, released, current, released, current].entries()) {
    const backend = await open(release, 'alternating')
    assert.deepEqual(contentOf(backend), content)
    content = await write(backend, 1 + 7 * round)
    if (round === 2) await backend.defragment()
    await backend.close()
    assert.equal(await isStale('alternating'), release === released)
  }
})

test('0.1.0 stops after merging the change buffer, before it raises the unit number', async () => {
  const backend = await open(current, 'merged')
  await write(backend, 1)
  const content = await write(backend, 20)
  assert.ok(backend.bufferedChanges > 0)
  await backend.close()
  await (await open(released, 'merged')).close()
  const file = (await load('lmdb/lmdb-file.js')).LmdbFile.open({ path: join(root, 'merged/tables/state-00000001.mdb') })
  // A put with an empty key fails the job's last transaction, after the merges have committed.
  await assert.rejects(file.appendPacked([Uint8Array.of(1, 0, 0, 0, 4, 0, 0, 0, 0, 0, 0, 0)], new Set(), 3))
  await file.close()
  assert.equal(await isStale('merged'), true)
  const again = await open(current, 'merged')
  assert.deepEqual([again.appliedIndex, again.bufferedChanges, contentOf(again)], [2, 0, content])
  await again.close()
  assert.equal(await isStale('merged'), false)
})

test('a state transfer goes to 0.1.0 and back', async () => {
  let sender = await open(current, 'first')
  for (const [round, release] of [released, current].entries()) {
    const content = await write(sender, 1 + 20 * round)
    const [shared, receiver] = [await sender.transfer.share(), await open(release, `receiver${round}`)]
    const incoming = await receiver.transfer.receive(shared.index)
    await incoming.write(await shared.read(0, shared.sizeBytes))
    assert.ok((await incoming.finish()) && (await receiver.transfer.adopt(shared.index)))
    assert.deepEqual(contentOf(receiver), content)
    await sender.close()
    sender = receiver
  }
  await sender.close()
  assert.equal(await isStale('receiver1'), false)
})
