// @ts-check
/**
 * Uses release 0.2.0 to write the LMDB files that the importer's unit tests read, and a digest of what that release reads from each. Run it
 * only to add a case: `node tests/release/recording/lmdb-files.mjs`.
 */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { brotliCompressSync } from 'node:zlib'
import { root } from '../../../scripts/processes.mjs'
import { releasedBuild } from '../released-build.mjs'

const load = (/** @type {string} */ path) => import(join(releasedBuild('0.2.0').root, 'packages', path))
const { TABLES } = await load('kv/dist/index.js')
const { LmdbBackend, NodeFileSystem } = await load('host/dist/index.js')
const { BUFFER_LIMITS } = await load('host/dist/storage/change-buffer/limits.js')
const { LmdbFile } = await load('host/dist/storage/lmdb/lmdb-file.js')
const { Unit } = await load('host/dist/storage/memtable/memtable.js')

const TARGET = join(root, 'packages/host/src/legacy/testdata')
const buffer = { ...BUFFER_LIMITS, heavyChanges: 4, scatteredKeys: 1, keysPerChange: 1, runChanges: 12, blockBytes: 200 }
const keyOf = (/** @type {number} */ at) => `key${String(at).padStart(4, '0')}`
const longKey = (/** @type {number} */ at) => `${'k'.repeat(1975 + (at % 4) + 1961 * (at >> 2))}${at % 10}`
const fileIn = (/** @type {string} */ directory) => join(directory, 'state-00000001.mdb')
const open = (/** @type {string} */ directory) =>
  LmdbBackend.open({ fileSystem: new NodeFileSystem(), directory, threadChanges: 1, buffer })

/** @param {string} directory @param {number[]} steps each step is a batch that changes every step-th key, to fill the change buffer */
async function fill(directory, steps) {
  const backend = await open(directory)
  /** @param {(batch: import('@balsa/machine/internal').WriteBatch) => void} run */
  const write = (run) => {
    backend.write(backend.appliedIndex + 1, run)
    return backend.flush()
  }
  await write((batch) => {
    for (const table of TABLES) batch.put(table, '\0\xff', new Uint8Array(0))
    for (let at = 0; at < 300; at++) batch.put('current', keyOf(2 * at), Buffer.from(`value ${at};`.padEnd(60)))
    for (let at = 0; at < 3; at++) batch.put('history', keyOf(at), Buffer.from(`large ${at};`.padEnd(20_000)))
    for (let at = 0; at < 12; at++) batch.put('past', longKey(at), Uint8Array.of(at))
  })
  for (const step of steps) {
    await write((batch) => {
      for (let at = 0; at < 620; at += step) {
        if (at % 7 === step % 7) batch.delete('current', keyOf(at))
        else batch.put('current', keyOf(at), Buffer.from(`changed ${step}`))
      }
    })
    assert.ok(backend.bufferedChanges > 0)
  }
  await backend.close()
}

/** Stops a batch of four chunks after `steps` transactions. @param {string} directory @param {number} steps */
async function interrupt(directory, steps) {
  await fill(directory, [])
  const [file, unit] = [LmdbFile.open({ path: fileIn(directory) }), new Unit(2)]
  for (let at = 0; at < 3500; at++) unit.add('current', keyOf((at * 7) % 900), at % 11 === 0 ? null : Uint8Array.of(at >> 8))
  unit.add('past', longKey(9), null)
  unit.add('current', longKey(9), Uint8Array.of(1))
  let left = steps
  assert.equal(await file.appendLarge(unit, 2, () => left-- > 0), false)
  await file.close()
}

/** @type {Record<string, (directory: string) => Promise<void>>} */
const CASES = {
  buffered: (directory) => fill(directory, [15, 25]),
  'staged-uncommitted': (directory) => interrupt(directory, 3),
  'staged-committed': (directory) => interrupt(directory, 6),
}

mkdirSync(TARGET, { recursive: true })
for (const [name, write] of Object.entries(CASES)) {
  const directory = mkdtempSync(join(tmpdir(), 'balsa-fixture-'))
  await write(directory)
  writeFileSync(join(TARGET, `${name}.mdb.br`), brotliCompressSync(readFileSync(fileIn(directory))))
  const [backend, hash] = [await open(directory), createHash('sha256')]
  for (const table of TABLES)
    for (const { key, value } of backend.page(table, { from: '', to: null }, 10_000))
      hash.update(`${table} ${key} ${value.length}`).update(value)
  writeFileSync(join(TARGET, `${name}.txt`), `${backend.appliedIndex} ${hash.digest('hex')}\n`)
  await backend.close()
  rmSync(directory, { recursive: true })
}
