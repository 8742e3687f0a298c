// @ts-check
/**
 * The tables of the store, written by a process that is killed (SIGKILL) at any moment: what is found then is a whole number of batches,
 * and not less than was promised.
 */
import assert from 'node:assert/strict'
import { fork } from 'node:child_process'
import { closeSync, constants, openSync, readdirSync, readFileSync, realpathSync } from 'node:fs'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { LmdbBackend, NodeFileSystem } from '../../packages/host/dist/index.js'

const ROUNDS = 12
const KEYS = 500
const REPLACED_AT = 40
const EXIT_ROUNDS = 10
const EXIT_CODE = 3
/** Longer than LMDB's keys, for some. */
const keyOf = (/** @type {number} */ at) => `${at % 50 === 0 ? 'k'.repeat(5000) : 'k'}${at}`
const valueOf = (/** @type {number} */ index) => Buffer.from(String(index).repeat(40))

/** Key `at` is changed by every batch whose index has this rest. @param {number} index */
const keysOf = (index) => [index % KEYS, (index * 7) % KEYS, (index * 31) % KEYS]

/** What the tables hold when everything up to `index` is in them. @param {number} index */
function expected(index) {
  /** @type {Map<string, string>} */
  const keys = new Map()
  for (let at = 1; at <= index; at++) for (const key of keysOf(at)) keys.set(keyOf(key), valueOf(at).toString())
  return keys
}

const open = (/** @type {string} */ directory) => LmdbBackend.open({ fileSystem: new NodeFileSystem(), directory, maxDelayMs: 5 })

/** @param {string} directory */
async function writeForEver(directory) {
  const backend = await open(directory)
  for (let index = backend.appliedIndex + 1; ; index++) {
    backend.write(index, (batch) => {
      for (const key of keysOf(index)) batch.put('current', keyOf(key), valueOf(index))
      batch.put('meta', 'index', valueOf(index))
    })
    if (index % REPLACED_AT === 0) await replaceByItself(backend, index)
    process.send?.(backend.durableIndex)
    await new Promise((resolve) => setImmediate(resolve))
  }
}

/** The same content, as a whole new file. @param {LmdbBackend} backend @param {number} index */
async function replaceByItself(backend, index) {
  const replacement = backend.replace()
  for (const { key, value } of backend.page('current', { from: '', to: null }, 2 * KEYS)) replacement.put('current', key, value)
  replacement.put('meta', 'index', valueOf(index))
  await replacement.commit(index)
}

/** @param {string} directory @param {number} afterMs */
function writeAndKill(directory, afterMs) {
  return new Promise((resolve, reject) => {
    let promised = 0
    const child = fork(fileURLToPath(import.meta.url), { env: { ...process.env, BALSA_TABLES: directory } })
    child.once('message', () => setTimeout(() => child.kill('SIGKILL'), afterMs))
    child.on('message', (index) => (promised = Number(index)))
    child.once('exit', (code, signal) => (signal === 'SIGKILL' ? resolve(promised) : reject(new Error(`the writer ended with ${code}`))))
  })
}

/** So much that a thread writes it, until the process ends itself. @param {string} directory @param {number} afterMs */
async function writeMuchAndExit(directory, afterMs) {
  const backend = await open(directory)
  const value = Buffer.alloc(200, 'v')
  setTimeout(() => process.exit(EXIT_CODE), afterMs)
  for (let index = backend.appliedIndex + 1; ; index++) {
    backend.write(index, (batch) => {
      for (let at = 0; at < 1000; at++) batch.put('current', `k${(index * 7919 + at * 104_729) % 300_000}`, value)
    })
    await backend.ready()
    await new Promise((resolve) => setImmediate(resolve))
  }
}

/** Descriptors are closed by others meanwhile. @param {() => string} read */
function unlessGone(read) {
  try {
    return read()
  } catch {
    return ''
  }
}

/**
 * From here on LMDB cannot write the first pages of its file: it does that through a descriptor of their own, which syncs with each write.
 * @param {string} directory
 */
function spoilFirstPages(directory) {
  for (const name of readdirSync('/proc/self/fd')) {
    const path = unlessGone(() => realpathSync(`/proc/self/fd/${name}`))
    const [, flags = '0'] = /^flags:\s*(\d+)/m.exec(unlessGone(() => readFileSync(`/proc/self/fdinfo/${name}`, 'latin1'))) ?? []
    if (!path.startsWith(realpathSync(directory)) || (Number.parseInt(flags, 8) & constants.O_DSYNC) === 0) continue
    closeSync(Number(name))
    // Nobody else may be given its number.
    while (openSync(path, 'r') !== Number(name)) continue
  }
}

/** Writes in several transactions, of which the first one fails. @param {string} directory */
async function writeInVain(directory) {
  const backend = await open(directory)
  backend.write(1, (batch) => batch.put('current', 'k', valueOf(1)))
  await backend.flush()
  spoilFirstPages(directory)
  backend.write(2, (batch) => {
    for (let at = 0; at < 50_000; at++) batch.put('current', `k${at}`, valueOf(2))
  })
  await assert.rejects(backend.flush(), { code: 'IO_ERROR' })
  await backend.close()
}

/** Another store goes on in this process, also when that collects what is left of the first one. @param {string} directory */
async function writeElsewhere(directory) {
  for (let round = 1; round <= 5; round++) {
    const backend = await open(join(directory, 'other'))
    backend.write(round, (batch) => batch.put('current', 'k', valueOf(round)))
    await backend.close()
    globalThis.gc?.()
    await new Promise((resolve) => setTimeout(resolve, 20))
  }
}

const { BALSA_TABLES, BALSA_EXIT_AFTER_MS, BALSA_IN_VAIN } = process.env
if (BALSA_IN_VAIN !== undefined) {
  await writeInVain(String(BALSA_TABLES))
  await writeElsewhere(String(BALSA_TABLES))
  process.disconnect()
  process.exitCode = EXIT_CODE
} else if (BALSA_EXIT_AFTER_MS !== undefined) await writeMuchAndExit(String(BALSA_TABLES), Number(BALSA_EXIT_AFTER_MS))
else if (BALSA_TABLES !== undefined) await writeForEver(BALSA_TABLES)
else {
  // Before, the process hung in nearly half of the rounds: whoever ends it waits for a lock that a thread held.
  test('a process that ends itself while a thread writes does end', { timeout: 120_000 }, async () => {
    const directory = await mkdtemp(join(tmpdir(), 'balsa-tables-'))
    for (let round = 0; round < EXIT_ROUNDS; round++) {
      const env = { ...process.env, BALSA_TABLES: directory, BALSA_EXIT_AFTER_MS: String(600 + round * 90) }
      const child = fork(fileURLToPath(import.meta.url), { env, timeout: 30_000, killSignal: 'SIGKILL' })
      assert.equal(await new Promise((resolve) => child.once('exit', resolve)), EXIT_CODE, `round ${round}`)
    }
    await rm(directory, { recursive: true })
  })

  // Before, neither the store could be closed nor the process end: a supervisor never started it again.
  test('a process whose disk does not take the first pages of the tables ends', {
    skip: process.platform !== 'linux' && 'needs Linux',
  }, async () => {
    const directory = await mkdtemp(join(tmpdir(), 'balsa-tables-'))
    const env = { ...process.env, BALSA_TABLES: directory, BALSA_IN_VAIN: 'yes' }
    const child = fork(fileURLToPath(import.meta.url), { env, execArgv: ['--expose-gc'], timeout: 30_000, killSignal: 'SIGKILL' })
    assert.equal(await new Promise((resolve) => child.once('exit', resolve)), EXIT_CODE)
    await rm(directory, { recursive: true })
  })

  test('whatever moment the process is killed at, the tables hold whole batches', async (context) => {
    const directory = await mkdtemp(join(tmpdir(), 'balsa-tables-'))
    let before = 0
    for (let round = 1; round <= ROUNDS; round++) {
      const promised = await writeAndKill(directory, 20 + ((round * 37) % 180))
      const backend = await open(directory)
      const { appliedIndex } = backend
      assert.ok(appliedIndex >= promised && appliedIndex >= before, `found ${appliedIndex}, promised ${promised}, before ${before}`)
      const found = backend.page('current', { from: '', to: null }, 2 * KEYS)
      assert.deepEqual(new Map(found.map(({ key, value }) => [key, Buffer.from(value).toString()])), expected(appliedIndex))
      assert.equal(Buffer.from(backend.get('meta', 'index') ?? []).toString(), valueOf(appliedIndex).toString())
      await backend.close()
      context.diagnostic(`round ${round}: promised ${promised}, found ${appliedIndex}`)
      before = appliedIndex
    }
    assert.ok(before > REPLACED_AT, 'there were replacements')
    await rm(directory, { recursive: true })
  })
}
