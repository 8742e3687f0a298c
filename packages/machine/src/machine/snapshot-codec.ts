/**
 * The state stream of a snapshot: a sequence of blocks, each `u32le length | u8 kind | body`.
 *
 *     header   u8 format (2 + cluster version) | varint appliedIndex | u32 u32 state hash | varint timeMs | varint sweptMs |
 *              from format 4: bytes cluster (mvcc/cluster-state.ts) | bytes counters (mvcc/counters.ts)
 *     sessions per session: varint id | 16 bytes nonce | varint ttlMs | varint lastActiveMs | varint firstUnanswered |
 *              varint count | count x (varint sequence | result), ascending; longest idle session first
 *     guard    when there are users: bytes users and roles (model/auth-codec.ts) | per session of a user: varint id | string user
 *     table    u8 table | per entry, in key order: bytes key | bytes value (mvcc/table-keys.ts); tables in the order of SNAPSHOT_TABLES
 *     end      varint number of sessions | varint number of entries in all tables
 *
 * A state in a persistent backend can instead be a single block:
 *
 *     reference  varint index: the backend holds everything applied up to this index
 *
 * Equal states encode to equal bytes on every member. The storage that holds a stream checks its integrity; this file checks only that it
 * is complete and well formed.
 */
import { BalsaError } from '@balsa/raft'
import { ByteReader, ByteWriter, invariant } from '@balsa/util/internal'
import { decodeAuth, encodeAuth, readAuth, writeAuth } from '../model/auth-codec.js'
import { allOf } from '../backend/all-of.js'
import {
  type Backend,
  type BackendReplacement,
  type BackendSnapshot,
  MAX_TABLE_KEY_BYTES,
  MAX_TABLE_VALUE_BYTES,
  type Table,
} from '../backend/backend.js'
import { keyFromString, keyToString } from '../backend/byte-string.js'
import { CLIENT_NONCE_BYTES, MAX_KEPT_ANSWER_BYTES, MAX_SESSION_RESULTS } from '../model/limits.js'
import { loadMachine, type MachineState, saveAll } from './machine-tables.js'
import { checkEntry } from '../mvcc/check-entry.js'
import { readCounters, writeCounters } from '../mvcc/counters.js'
import { type CommandResult, readResult, writeResult } from '../model/result.js'
import { type SessionState, type SessionsCut, SessionTable } from './sessions.js'
import { StateHash } from '../model/state-hash.js'
import { requireSupported } from '../model/cluster-version.js'
import { writeCluster } from '../mvcc/cluster-state.js'
import { encodeHeaderBlock, HEADER_KIND, readHeader } from './snapshot-head.js'

const Kind = { header: HEADER_KIND, sessions: 2, table: 3, end: 4, reference: 5, guard: 6 } as const
/** The tables in a snapshot. The position is the table's number in the format. */
const SNAPSHOT_TABLES = [
  'current',
  'history',
  'past',
  'chains',
  'leases',
  'leaseKeys',
  'leaseDeadlines',
] as const satisfies readonly Table[]
const PAGE_ENTRIES = 64
const LENGTH_BYTES = 4
/** Blocks are emitted in chunks of this size. */
const CHUNK_BYTES = 64 * 1024
/** A block ends at this length. It is a little less than a chunk, so that typical records do not spill into a tiny second chunk. */
const FULL_BLOCK_BYTES = 60 * 1024
const MIN_BLOCK_CAPACITY = 1024 * 1024
/** The size of the largest record that must fit in one block: a table entry, or a session with all its results. */
const LARGEST_RECORD_BYTES = Math.max(MAX_TABLE_KEY_BYTES + MAX_TABLE_VALUE_BYTES, MAX_SESSION_RESULTS * MAX_KEPT_ANSWER_BYTES)
const MAX_BLOCK_BYTES = CHUNK_BYTES + LARGEST_RECORD_BYTES + MIN_BLOCK_CAPACITY

/** A frozen version of the whole state. */
export interface StateCut {
  readonly appliedIndex: number
  readonly stateHash: StateHash
  /** `encodeSnapshot` closes this when the stream ends. */
  readonly tables: BackendSnapshot
  readonly sessions: SessionsCut
}

export function encodeReference(index: number): Uint8Array {
  const block = new BlockWriter()
  block.begin(Kind.reference)
  block.writer.varint(index)
  const [bytes] = block.take()
  invariant(bytes !== undefined, 'a reference is one block')
  return bytes
}

/** Yields chunks of at most 64 KiB lazily, so the consumer sets the pace. */
export function* encodeSnapshot(cut: StateCut): Generator<Uint8Array, void, undefined> {
  try {
    yield* encodeBlocks(cut)
  } finally {
    cut.tables.close()
  }
}

function* encodeBlocks(cut: StateCut): Generator<Uint8Array, void, undefined> {
  const block = new BlockWriter()
  const { timeMs, sweptMs } = cut.sessions
  yield encodeHeaderBlock({ appliedIndex: cut.appliedIndex, stateHash: cut.stateHash, timeMs, sweptMs, counters: readCounters(cut.tables) })
  for (const session of cut.sessions.sessions) {
    block.begin(Kind.sessions)
    writeSession(block.writer, session)
    if (block.isFull) yield* block.take()
  }
  yield* block.take()
  const auth = readAuth(cut.tables)
  const owned = cut.sessions.sessions.filter(({ user }) => user !== '')
  if (auth.revision > 0 || owned.length > 0) {
    block.begin(Kind.guard)
    block.writer.bytes(encodeAuth(auth))
    for (const { id, user } of owned) {
      block.writer.varint(id)
      block.writer.string(user)
    }
    yield* block.take()
  }
  let entries = 0
  for (const [number, table] of SNAPSHOT_TABLES.entries()) {
    for (const { key, value } of allOf(cut.tables, table, PAGE_ENTRIES)) {
      if (block.begin(Kind.table)) block.writer.u8(number)
      block.writer.bytes(keyFromString(key))
      block.writer.bytes(value)
      entries += 1
      if (block.isFull) yield* block.take()
    }
    yield* block.take()
  }
  block.begin(Kind.end)
  block.writer.varint(cut.sessions.sessions.length)
  block.writer.varint(entries)
  yield* block.take()
}

class BlockWriter {
  readonly writer = new ByteWriter(CHUNK_BYTES * 2)
  kind: number | null = null

  get isFull(): boolean {
    return this.writer.length >= FULL_BLOCK_BYTES
  }

  /** Starts a block of this kind and returns true, unless one is already open. */
  begin(kind: number): boolean {
    if (this.kind === kind) return false
    this.kind = kind
    this.writer.u32(0)
    this.writer.u8(kind)
    return true
  }

  *take(): Generator<Uint8Array, void, undefined> {
    if (this.kind === null) return
    this.kind = null
    this.writer.patchU32(0, this.writer.length - LENGTH_BYTES)
    const bytes = this.writer.take()
    for (let at = 0; at < bytes.length; at += CHUNK_BYTES) yield bytes.subarray(at, at + CHUNK_BYTES)
  }
}

function writeSession(writer: ByteWriter, session: SessionState): void {
  writer.varint(session.id)
  writer.raw(keyFromString(session.nonce))
  writer.varint(session.ttlMs)
  writer.varint(session.lastActiveMs)
  writer.varint(session.firstUnanswered)
  writer.varint(session.results.size)
  // Sort the results, which may have been recorded out of order, so that equal states encode to equal bytes.
  for (const [sequence, result] of [...session.results].sort(([a], [b]) => a - b)) {
    writer.varint(sequence)
    writeResult(writer, result)
  }
}

function readSession(reader: ByteReader): SessionState {
  const id = reader.varint('session id')
  const nonce = keyToString(reader.raw('nonce', CLIENT_NONCE_BYTES))
  const ttlMs = reader.varint('ttlMs')
  const lastActiveMs = reader.varint('lastActiveMs')
  const firstUnanswered = reader.varint('firstUnanswered')
  const count = reader.count('results', 2)
  const results = new Map<number, CommandResult>()
  for (let at = 0; at < count; at++) {
    const sequence = reader.varint('sequence')
    results.set(sequence, readResult(reader))
  }
  return { id, nonce, ttlMs, lastActiveMs, firstUnanswered, results, user: '' }
}

/**
 * Restores the state from chunks of any size, and atomically replaces the backend's tables at the end. An empty stream is the empty state.
 * `pause` is awaited between blocks. If the stream is a reference block, it returns null when the backend already has that index, and
 * otherwise adopts the state that the backend has received. Throws CORRUPT (fatal) for an incomplete or malformed stream, and
 * NEWER_VERSION above `maxVersion`; the backend is then unchanged.
 */
export async function decodeSnapshot(
  chunks: AsyncIterable<Uint8Array>,
  backend: Backend,
  pause: () => Promise<void> | null,
  maxVersion: number,
): Promise<MachineState | null> {
  const restoring = new Restoring(backend, pause, maxVersion)
  try {
    const blocks = new BlockReader()
    for await (const chunk of chunks) {
      blocks.push(chunk)
      for (let block = blocks.next(); block !== null; block = blocks.next()) {
        restoring.block(block)
        const pausing = pause()
        if (pausing !== null) await pausing
      }
      await restoring.ready()
    }
    return await restoring.finish(blocks.isEmpty)
  } catch (error) {
    await restoring.abort()
    if (error instanceof BalsaError && error.code === 'MALFORMED') throw corrupt(error.message, error)
    throw error
  }
}

/** A restore in progress. It starts replacing the backend's tables at the first block, unless that is a reference block. */
class Restoring {
  readonly #backend: Backend
  readonly #pause: () => Promise<void> | null
  #state: { readonly replacement: BackendReplacement; readonly decoder: SnapshotDecoder } | null = null
  #referred: number | null = null
  readonly #maxVersion: number

  constructor(backend: Backend, pause: () => Promise<void> | null, maxVersion: number) {
    this.#maxVersion = maxVersion
    this.#backend = backend
    this.#pause = pause
  }

  block(bytes: Uint8Array): void {
    if (this.#referred !== null) throw corrupt('unexpected data after a reference')
    if (this.#state === null && bytes[0] === Kind.reference) this.#reference(bytes)
    else this.#begin().decoder.block(bytes)
  }

  async ready(): Promise<void> {
    await this.#state?.replacement.ready()
  }

  async finish(nothingLeft: boolean): Promise<MachineState | null> {
    if (this.#referred !== null) return this.#referTo(this.#referred)
    const { replacement, decoder } = this.#begin()
    const restored = decoder.finish(nothingLeft)
    if (this.#backend.persistent) await saveAll(replacement, restored, this.#pause)
    await replacement.commit(restored.appliedIndex)
    return restored
  }

  async abort(): Promise<void> {
    await this.#state?.replacement.abort()
  }

  #begin(): { readonly replacement: BackendReplacement; readonly decoder: SnapshotDecoder } {
    if (this.#state === null) {
      const replacement = this.#backend.replace()
      this.#state = { replacement, decoder: new SnapshotDecoder(replacement, this.#maxVersion) }
    }
    return this.#state
  }

  #reference(bytes: Uint8Array): void {
    const reader = new ByteReader(bytes, 'snapshot block')
    reader.u8('kind')
    const index = reader.varint('index')
    reader.end()
    this.#referred = index
  }

  async #referTo(index: number): Promise<MachineState | null> {
    const { appliedIndex, transfer } = this.#backend
    if (appliedIndex >= index) return null
    if ((await transfer?.adopt(index)) === true) return loadMachine(this.#backend)
    throw new BalsaError(
      'CORRUPT',
      `the log begins after index ${index}, but the store on disk ends at index ${appliedIndex}: it was removed, or is an older copy`,
    )
  }
}

const corrupt = (reason: string, cause?: unknown): BalsaError =>
  new BalsaError('CORRUPT', `snapshot of the key/value state cannot be read: ${reason}`, { cause })

/** Reassembles blocks from chunks of any size. */
class BlockReader {
  #chunks: Uint8Array[] = []
  #available = 0

  get isEmpty(): boolean {
    return this.#available === 0
  }

  push(chunk: Uint8Array): void {
    if (chunk.length === 0) return
    this.#chunks.push(chunk)
    this.#available += chunk.length
  }

  next(): Uint8Array | null {
    if (this.#available < LENGTH_BYTES) return null
    const head = this.#first(LENGTH_BYTES)
    const length = new ByteReader(head, 'snapshot block').u32('length')
    if (length === 0 || length > MAX_BLOCK_BYTES) throw corrupt(`a block of ${length} bytes`)
    if (this.#available < LENGTH_BYTES + length) return null
    const block = this.#first(LENGTH_BYTES + length)
    this.#available -= block.length
    const chunk = this.#chunks[0] as Uint8Array
    if (chunk.length === block.length) this.#chunks.shift()
    else this.#chunks[0] = chunk.subarray(block.length)
    return block.subarray(LENGTH_BYTES)
  }

  /** Returns the first `count` bytes as one array. If they span several chunks, it joins those chunks with one copy. */
  #first(count: number): Uint8Array {
    const first = this.#chunks[0] as Uint8Array
    if (first.length >= count) return first.subarray(0, count)
    let used = 0
    let bytes = 0
    while (bytes < count) bytes += (this.#chunks[used++] as Uint8Array).length
    const joined = new Uint8Array(bytes)
    let at = 0
    for (const chunk of this.#chunks.splice(0, used, joined)) {
      joined.set(chunk, at)
      at += chunk.length
    }
    return joined.subarray(0, count)
  }
}

class SnapshotDecoder {
  readonly #replacement: BackendReplacement
  readonly #sessions = new SessionTable()
  #stateHash = new StateHash()
  #appliedIndex = 0
  #revision = 0
  #headerSeen = false
  #endSeen = false
  #table = -1
  #lastKey = ''
  #entries = 0
  #clusterVersion = 1
  readonly #maxVersion: number

  constructor(replacement: BackendReplacement, maxVersion: number) {
    this.#maxVersion = maxVersion
    this.#replacement = replacement
  }

  block(bytes: Uint8Array): void {
    const reader = new ByteReader(bytes, 'snapshot block')
    const kind = reader.u8('kind')
    if (this.#endSeen) reader.fail('kind', 'a block after the end')
    if (kind === Kind.header) return this.#header(reader)
    if (!this.#headerSeen) reader.fail('kind', 'the header is missing')
    if (kind === Kind.sessions) while (reader.remaining > 0) this.#sessions.load(readSession(reader))
    else if (kind === Kind.guard) this.#guard(reader)
    else if (kind === Kind.table) this.#tableBlock(reader)
    else if (kind === Kind.end) this.#end(reader)
    else reader.fail('kind', `${kind} is unknown`)
  }

  finish(nothingLeft: boolean): MachineState {
    if (this.#headerSeen && !this.#endSeen) throw corrupt('the end is missing')
    if (!nothingLeft) throw corrupt('an incomplete block')
    return { clusterVersion: this.#clusterVersion, appliedIndex: this.#appliedIndex, stateHash: this.#stateHash, sessions: this.#sessions }
  }

  #header(reader: ByteReader): void {
    if (this.#headerSeen) reader.fail('kind', 'a second header')
    const { appliedIndex, stateHash, timeMs, sweptMs, counters } = readHeader(reader)
    requireSupported('the snapshot', counters.cluster.version, this.#maxVersion)
    this.#clusterVersion = counters.cluster.version
    this.#appliedIndex = appliedIndex
    this.#stateHash = stateHash
    this.#sessions.loadTimes(timeMs, sweptMs)
    this.#revision = counters.revision
    writeCluster(this.#replacement, counters.cluster)
    writeCounters(this.#replacement, counters)
    this.#headerSeen = true
  }

  #guard(reader: ByteReader): void {
    writeAuth(this.#replacement, decodeAuth(reader.bytes('users and roles')))
    while (reader.remaining > 0) this.#sessions.loadUser(reader.varint('session id'), reader.string('user'))
  }

  #tableBlock(reader: ByteReader): void {
    const number = reader.u8('table')
    const table = SNAPSHOT_TABLES[number]
    if (table === undefined || number < this.#table) return reader.fail('table', `${number} is unknown or out of order`)
    if (number !== this.#table) this.#lastKey = ''
    this.#table = number
    while (reader.remaining > 0) {
      const bytes = reader.bytes('key')
      if (bytes.length === 0 || bytes.length > MAX_TABLE_KEY_BYTES) reader.fail('key', `${bytes.length} bytes`)
      const key = keyToString(bytes)
      if (key <= this.#lastKey) reader.fail('key', 'not in order')
      // Copy the value, so that it does not keep the stream's whole buffer in memory.
      const value = reader.bytes('value').slice()
      checkEntry(table, key, value, this.#revision)
      this.#replacement.put(table, key, value)
      this.#lastKey = key
      this.#entries += 1
    }
  }

  #end(reader: ByteReader): void {
    const sessions = reader.varint('sessions')
    const entries = reader.varint('entries')
    reader.end()
    if (sessions !== this.#sessions.size) reader.fail('sessions', `${sessions} announced, ${this.#sessions.size} found`)
    if (entries !== this.#entries) reader.fail('entries', `${entries} announced, ${this.#entries} found`)
    this.#endSeen = true
  }
}
