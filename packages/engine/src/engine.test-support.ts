import { crc32 as zlibCrc32 } from 'node:zlib'
import { type Backend, TABLES, type Table, type TableReader, type WriteBatch } from '@balsa/machine/internal'
import { type Clock, type MemoryFileSystem, SeededRandom } from '@balsa/raft'
import type { EngineFiles, EngineLimits } from './context.js'
import { Engine, type EngineOptions } from './engine.js'

export const DIRECTORY = 'state'
export const ALL = { from: '', to: null }

/** Limits so small that a few dozen keys make a deep tree in several files. */
export const TINY: Partial<EngineLimits> = {
  leafBytes: 256,
  fanout: 5,
  inlineBytes: 24,
  chunkBytes: 700,
  sectorBytes: 512,
  segmentBytes: 3000,
  cacheBytes: 4000,
  dirtyBytes: 30_000,
  slackBytes: 8000,
  sliceMs: 0,
}

/** A clock that never advances and runs deferred work as microtasks, so that a test depends only on its seed. */
export const stillClock = (): Clock => ({
  now: () => 0,
  setTimer: () => ({ cancel: () => undefined }),
  defer: (callback) => void Promise.resolve().then(callback),
})

export const filesOf = (fileSystem: MemoryFileSystem): EngineFiles => ({
  fileSystem,
  directory: DIRECTORY,
  clock: stillClock(),
  crc32: (data, previous = 0) => (data.length === 0 ? previous : zlibCrc32(data, previous)),
  limits: TINY,
})

export const open = (fileSystem: MemoryFileSystem, options: Partial<EngineOptions> = {}) =>
  Engine.open({ ...filesOf(fileSystem), ...options })

export async function ticks(count: number) {
  for (let done = 0; done < count; done++) await Promise.resolve()
}

/** Lets all background work finish. */
export const idle = () => new Promise((resolve) => setImmediate(resolve))

export const textOf = (bytes: Uint8Array | undefined) => bytes && Buffer.from(bytes).toString('latin1')

export const dump = (reader: TableReader) =>
  TABLES.flatMap((table) => reader.page(table, ALL, 1e9).map(({ key, value }) => `${table} ${key} ${textOf(value)}`)).join('\n')

export const randomTable = (random: SeededRandom) => random.pick<Table>(['current', 'current', 'history', 'meta'])

export const randomKey = (random: SeededRandom) =>
  Array.from({ length: 1 + random.int(3) }, () => random.pick(['\0', 'a', 'b', 'ab', '\u00ff', 'long'.repeat(9)])).join('')

export function randomValue(random: SeededRandom, length = random.int(random.pick([5, 40, 300, 900]))) {
  return new Uint8Array(Buffer.alloc(length, `${random.int(1e9)},`))
}

/** Returns a function that applies the same random puts and deletes to any backend. */
export function randomBatch(random: SeededRandom, deleteRate = 0.25) {
  const changes = Array.from({ length: 1 + random.int(8) }, () => ({
    table: randomTable(random),
    key: randomKey(random),
    value: random.bool(deleteRate) ? null : randomValue(random),
  }))
  return (batch: WriteBatch) => {
    for (const { table, key, value } of changes) {
      if (value === null) batch.delete(table, key)
      else batch.put(table, key, value)
    }
  }
}

export async function fill(backend: Backend, random: SeededRandom, batches: number) {
  for (let count = 1; count <= batches; count++) {
    backend.write(backend.appliedIndex + 1, randomBatch(random))
    if (count % 10 === 0) await backend.flush()
  }
  await backend.flush()
  await idle()
}

/** Sends the state of one engine to another, up to the point where it can be adopted. */
export async function send(from: Engine, to: Engine, alter = (bytes: Uint8Array) => bytes) {
  const shared = await from.transfer.share()
  const bytes = alter(await shared.read(0, shared.sizeBytes).finally(() => shared.close()))
  const incoming = await to.transfer.receive(shared.index)
  for (let at = 0; at < bytes.length;) await incoming.write(bytes.subarray(at, (at += at < 20 ? 7 : 1900)))
  return incoming.finish()
}

export const pathsOf = async (fileSystem: MemoryFileSystem) => (await fileSystem.list(DIRECTORY)).map((name) => `${DIRECTORY}/${name}`)

export const diskBytes = async (fileSystem: MemoryFileSystem) => {
  await idle()
  return (await pathsOf(fileSystem)).reduce((sum, path) => sum + fileSystem.contents(path).length, 0)
}

export async function forSeeds(count: number, run: (random: SeededRandom) => Promise<void>) {
  const { SEED, SEEDS = count } = process.env
  for (const seed of SEED === undefined ? Array.from({ length: Number(SEEDS) }, (_, at) => at + 1) : [Number(SEED)]) {
    try {
      await run(new SeededRandom(seed))
    } catch (cause) {
      throw new Error(`seed ${seed} failed. Replay: SEED=${seed} npx vitest run packages/engine`, { cause })
    }
  }
}
