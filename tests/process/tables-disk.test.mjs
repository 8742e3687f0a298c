// @ts-check
/** The real LMDB backend under power loss, a full disk, a failed fsync and an address space limit. See disk-shim.c. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { appendFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import fc from 'fast-check'
import { LmdbBackend, NodeFileSystem } from '../../packages/host/dist/index.js'
import { BUFFER_LIMITS } from '../../packages/host/dist/storage/change-buffer/limits.js'

const SEED = Number(process.env.BALSA_POWER_SEED ?? 1)
const Kind = { write: 0, durableWrite: 1, sync: 2, current: 3, acknowledged: 4 }
const HEAD_BYTES = 32
const SECTOR_BYTES = 512
const KEYS = 1200
/** With TUNING, these take every write path: staged, writer thread, change buffer and merge, LMDB's own writer. */
const BATCH_SIZES = [KEYS, 5, 100, 100, 100, 5, KEYS, 3, 100, 5]
const TUNING = {
  largeUnitChanges: 500,
  threadChanges: 50,
  buffer: { ...BUFFER_LIMITS, heavyChanges: 50, scatteredKeys: 1, runChanges: 30 },
}

/** @param {string} directory @param {Partial<import('../../packages/host/dist/index.js').LmdbBackendOptions>} [options] */
const open = (directory, options) => LmdbBackend.open({ fileSystem: new NodeFileSystem(), directory, ...TUNING, ...options })

/** @param {number} index @returns {[string, string][]} */
const batchOf = (index) =>
  Array.from({ length: BATCH_SIZES[index - 1] ?? 0 }, (_, at) => [
    `key${(index + at * 11) % KEYS}`,
    `${index};`.repeat(at === 0 ? 3000 : 10),
  ])

/** @param {LmdbBackend} backend @param {number} index */
function write(backend, index) {
  backend.write(index, (batch) => batchOf(index).forEach(([key, value]) => batch.put('current', key, Buffer.from(value))))
  return backend.flush()
}

/** @param {LmdbBackend} backend */
function assertWholeBatches(backend) {
  const found = backend.page('current', { from: '', to: null }, 2 * KEYS)
  const expected = new Map(Array.from({ length: backend.appliedIndex }, (_, at) => batchOf(at + 1)).flat())
  assert.deepEqual(new Map(found.map(({ key, value }) => [key, Buffer.from(value).toString()])), expected)
}

/** Each runs in a child process. @type {Record<string, (directory: string) => Promise<void>>} */
const SCENARIOS = {
  async journal(directory) {
    const note = (/** @type {number} */ kind, /** @type {number} */ number) =>
      appendFileSync(`${directory}.journal`, new Uint8Array(BigUint64Array.from([kind, number, 0, 0], BigInt).buffer))
    const fileSystem = new NodeFileSystem()
    const rename = fileSystem.rename.bind(fileSystem)
    // The worst case for the data file: CURRENT is durable as soon as it is renamed.
    fileSystem.rename = (from, to) => {
      note(Kind.current, Number(/\d+/.exec(readFileSync(from, 'latin1'))))
      return rename(from, to)
    }
    const backend = await open(directory, { fileSystem })
    for (let index = 1; index <= BATCH_SIZES.length; index++) {
      await write(backend, index)
      note(Kind.acknowledged, backend.durableIndex)
      if (index === 4) assert.ok(backend.bufferedChanges > 0)
      if (index === 4) await backend.defragment()
      if (index !== 8) continue
      const replacement = backend.replace()
      for (const { key, value } of backend.page('current', { from: '', to: null }, KEYS)) replacement.put('current', key, value)
      await replacement.commit(index)
    }
    await backend.close()
  },

  async full(directory) {
    let failures = 0
    /** @type {LmdbBackend} */
    const backend = await open(directory, {
      async retryWhenFull(attempt) {
        for (;;) {
          try {
            return await attempt()
          } catch (error) {
            assert.equal(Object(error).code, 'DISK_FULL', String(error))
            assertWholeBatches(backend)
            assert.equal(backend.durableIndex, backend.appliedIndex - 1)
            if (++failures % 2 === 0) rmSync(`${directory}.fail-write`)
          }
        }
      },
    })
    for (let index = 1; index <= BATCH_SIZES.length; index++) {
      writeFileSync(`${directory}.fail-write`, '')
      await write(backend, index)
      assert.deepEqual([backend.durableIndex, failures], [index, 2 * index])
    }
    await backend.close()
  },

  async filling(directory) {
    const flag = `${directory}.fail-write`
    let failures = 0
    for (const passes of [1, 3, 5, 8, 10, 13, 21, 34]) {
      for (const path of [flag, directory]) rmSync(path, { recursive: true, force: true })
      const backend = await open(directory, {
        retryWhenFull: (attempt) =>
          attempt().catch((error) => {
            assert.equal(error.code, 'DISK_FULL', String(error))
            failures++
            rmSync(flag)
            return attempt()
          }),
      })
      for (let index = 1; index <= BATCH_SIZES.length; index++) {
        writeFileSync(flag, Buffer.alloc(passes))
        await write(backend, index)
      }
      await backend.verify()
      await backend.close()
    }
    assert.ok(failures > 20, `only ${failures} commits failed`)
  },

  async fsync(directory) {
    for (const threadChanges of [1, 50]) {
      const backend = await open(directory, { threadChanges, retryWhenFull: (attempt) => attempt() })
      await write(backend, 1)
      writeFileSync(`${directory}.fail-sync`, '')
      await assert.rejects(write(backend, 2), { code: 'IO_ERROR', message: /^fsync / })
      assert.equal((await backend.failed).code, 'IO_ERROR')
      rmSync(`${directory}.fail-sync`)
      await backend.close()
    }
  },

  async limited(directory) {
    const backend = await open(directory)
    for (let index = 1; index <= BATCH_SIZES.length; index++) await write(backend, index)
    await backend.defragment()
    const growing = await open(`${directory}-growing`, { mapBytes: 64 * 1024 })
    for (let index = 1; index <= BATCH_SIZES.length; index++) await write(growing, index)
    assert.ok(growing.totalBytes > 128 * 1024)
    await Promise.all([backend.close(), growing.close()])
  },
}

/**
 * Replays a journal. Before each event that changes what is durable, yields the current data file as a power loss could leave it: with
 * none, and with a random half, of its unsynced sectors.
 * @param {Buffer} journal
 */
function* powerLosses(journal) {
  const coins = fc.sample(fc.noBias(fc.boolean()), { seed: SEED, numRuns: 9973 })
  /** @type {{ file: number, offset: number, bytes: Buffer, isDurable: boolean }[]} */
  const sectors = []
  let [current, acknowledged, tosses] = [0, 0, 0]
  for (let at = 0; at < journal.length; ) {
    const [kind, number = 0, offset = 0, length = 0] = [0, 8, 16, 24].map((field) => Number(journal.readBigUInt64LE(at + field)))
    const bytes = journal.subarray(at + HEAD_BYTES, (at += HEAD_BYTES + length))
    if (kind === Kind.current) current = number
    if (kind === Kind.acknowledged) acknowledged = number
    for (let from = 0; from < length; from += SECTOR_BYTES)
      sectors.push({
        file: number,
        offset: offset + from,
        bytes: bytes.subarray(from, from + SECTOR_BYTES),
        isDurable: kind === Kind.durableWrite,
      })
    const own = kind === Kind.write ? [] : sectors.filter(({ file }) => file === current)
    for (const isTorn of own.length === 0 ? [] : new Set([false, own.some(({ isDurable }) => !isDurable)])) {
      const kept = own.filter(({ isDurable }) => isDurable || (isTorn && coins[tosses++ % coins.length]))
      const image = Buffer.alloc(kept.reduce((end, sector) => Math.max(end, sector.offset + sector.bytes.length), 0))
      for (const sector of kept) image.set(sector.bytes, sector.offset)
      yield { image, acknowledged, lostSectors: own.length - kept.length }
    }
    if (kind === Kind.sync) for (const sector of sectors) sector.isDurable ||= sector.file === number
  }
}

const [scenario, scenarioDirectory = ''] = process.argv.slice(2)
if (scenario !== undefined) await SCENARIOS[scenario]?.(scenarioDirectory)
else {
  const root = mkdtempSync(join(tmpdir(), 'balsa-disk-'))
  after(() => rmSync(root, { recursive: true }))
  const shim = join(root, 'shim.so')
  const skip = process.platform !== 'linux' || spawnSync('cc', ['--version']).status !== 0 ? 'needs Linux and a C compiler' : false
  if (!skip) execFileSync('cc', ['-shared', '-fPIC', '-o', shim, fileURLToPath(new URL('disk-shim.c', import.meta.url))])

  /** Returns the directory that the scenario has written. @param {string} name @param {string} [setup] a shell command */
  const run = (name, setup = ':') => {
    const directory = join(mkdtempSync(join(root, 'run-')), name)
    const files = {
      DISK_JOURNAL: `${directory}.journal`,
      DISK_FAIL_WRITE: `${directory}.fail-write`,
      DISK_FAIL_SYNC: `${directory}.fail-sync`,
    }
    const env = { ...process.env, ...files, LD_PRELOAD: shim, UV_USE_IO_URING: '0' }
    const command = [process.execPath, fileURLToPath(import.meta.url), name, directory]
    execFileSync('sh', ['-c', `${setup} && exec "$@"`, 'sh', ...command], { env, stdio: 'pipe', timeout: 90_000, killSignal: 'SIGKILL' })
    return directory
  }

  /** Returns the applied index. @param {string} directory */
  const check = async (directory) => {
    const backend = await open(directory)
    assertWholeBatches(backend)
    await backend.verify()
    await backend.close({ flush: false })
    return backend.appliedIndex
  }

  test(`a power loss at any sync keeps whole batches and all that was durable (BALSA_POWER_SEED=${SEED})`, { skip }, async (context) => {
    const directory = join(root, 'after')
    mkdirSync(directory)
    writeFileSync(join(directory, 'CURRENT'), 'state-00000001.mdb\n')
    const found = new Set()
    let lossy = 0
    for (const { image, acknowledged, lostSectors } of powerLosses(readFileSync(`${run('journal')}.journal`))) {
      writeFileSync(join(directory, 'state-00000001.mdb'), image)
      const index = await check(directory)
      assert.ok(index >= acknowledged, `found ${index}, but ${acknowledged} was durable`)
      found.add(index)
      if (lostSectors > 0) lossy++
    }
    assert.equal(found.size, BATCH_SIZES.length + 1)
    assert.ok(lossy > 2 * BATCH_SIZES.length)
    context.diagnostic(`${lossy} images lost unsynced sectors`)
  })

  for (const [code, setup] of [['ENOSPC'], ['EIO', 'export DISK_EIO=1']]) {
    test(`on a full disk every write path keeps serving reads and resumes after ${code}`, { skip }, async () => {
      assert.equal(await check(run('full', setup)), BATCH_SIZES.length)
    })

    test(`a disk that fills in the middle of a flush is survived, with ${code}`, { skip }, async () => {
      assert.equal(await check(run('filling', setup)), BATCH_SIZES.length)
    })

    test(`a failed fsync is fatal even on a full disk, with ${code}`, { skip }, async () => {
      assert.equal(await check(run('fsync', setup)), 1)
    })
  }

  test('a store opens, defragments and grows in 16 GiB of address space', { skip }, async () => {
    assert.equal(await check(run('limited', `ulimit -v ${16 * 1024 * 1024}`)), BATCH_SIZES.length)
  })
}
