// @ts-check
/**
 * A process is killed (SIGKILL) while it fills and merges the change buffer of its data file: what is found then is a whole number of
 * batches, not less than was promised, and the same by key and by range.
 */
import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { LmdbBackend, NodeFileSystem } from '../../packages/host/dist/index.js'
import { BUFFER_LIMITS } from '../../packages/host/dist/storage/change-buffer/limits.js'

const ROUNDS = 10
const KEYS = 20_000
const BATCH_CHANGES = 300
const MOST_BUFFERED = 2400
/** Each batch is heavy load, and most of them need a merge. */
const buffer = { ...BUFFER_LIMITS, heavyChanges: 100, scatteredKeys: 4, mostChanges: MOST_BUFFERED, runChanges: 32, mergedChanges: 400 }

const keyOf = (/** @type {number} */ at) => `key/${String(at).padStart(6, '0')}`

/** The first batch makes all keys. Null = the key is deleted. @param {number} index @returns {[string, string | null][]} */
function changesOf(index) {
  if (index === 1) return Array.from({ length: KEYS }, (_, at) => [keyOf(at), 'first'])
  return Array.from({ length: BATCH_CHANGES }, (_, at) => [
    keyOf((Math.imul(index * BATCH_CHANGES + at, 2_654_435_761) >>> 0) % KEYS),
    at % 10 === 0 ? null : `${index}/${at} `.repeat(20),
  ])
}

const open = (/** @type {string} */ directory) =>
  LmdbBackend.open({ fileSystem: new NodeFileSystem(), directory, threadChanges: 100, buffer })

/** @param {string} directory */
async function writeForEver(directory) {
  const backend = await open(directory)
  for (let index = backend.appliedIndex + 1; ; index++) {
    backend.write(index, (batch) => {
      for (const [key, value] of changesOf(index)) {
        if (value === null) batch.delete('current', key)
        else batch.put('current', key, Buffer.from(value))
      }
    })
    await backend.flush()
    process.send?.(backend.durableIndex)
  }
}

/** Answers what was said to be durable. @param {string} directory @param {number} afterMs from its twelfth batch on. */
function writeAndKill(directory, afterMs) {
  return new Promise((resolve, reject) => {
    let [batches, promised] = [0, 0]
    const child = fork(fileURLToPath(import.meta.url), { env: { ...process.env, BALSA_TABLES: directory } })
    child.on('message', (index) => {
      promised = Number(index)
      if (++batches === 12) setTimeout(() => child.kill('SIGKILL'), afterMs)
    })
    child.once('exit', (code, signal) => (signal === 'SIGKILL' ? resolve(promised) : reject(new Error(`the writer ended with ${code}`))))
  })
}

const textOf = (/** @type {Uint8Array | undefined} */ value) => (value === undefined ? null : Buffer.from(value).toString())

if (process.env.BALSA_TABLES === undefined) {
  test('kill -9 while the change buffer is filled and merged loses nothing, and brings nothing back', async (context) => {
    const directory = await mkdtemp(join(tmpdir(), 'balsa-buffer-'))
    context.after(() => rm(directory, { recursive: true, force: true }))
    /** @type {Map<string, string | null>} In the order of the keys. */
    const expected = new Map()
    for (let round = 0, index = 0; round < ROUNDS; round++) {
      const promised = await writeAndKill(directory, 1 + 3 * round)
      const backend = await open(directory)
      try {
        assert.ok(backend.appliedIndex >= promised, `${promised} was durable, ${backend.appliedIndex} is there`)
        const { bufferedChanges } = backend
        assert.ok(bufferedChanges > 0 && bufferedChanges <= MOST_BUFFERED, `the buffer is in use and is merged: ${bufferedChanges}`)
        while (index < backend.appliedIndex) for (const [key, value] of changesOf(++index)) expected.set(key, value)
        assert.deepEqual(
          [...expected].filter(([key, value]) => textOf(backend.get('current', key)) !== value),
          [],
        )
        assert.deepEqual(
          backend.page('current', { from: '', to: null }, 2 * KEYS).map(({ key, value }) => [key, textOf(value)]),
          [...expected].filter(([, value]) => value !== null),
        )
      } finally {
        await backend.close({ flush: false })
      }
    }
  })
} else {
  await writeForEver(process.env.BALSA_TABLES)
}
