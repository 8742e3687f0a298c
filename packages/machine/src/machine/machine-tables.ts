/**
 * The state machine's own records in a persistent backend:
 *
 *     sessions   u64be id                     16 bytes nonce | varint ttlMs | varint lastActiveMs | varint firstUnanswered |
 *                                             varint place in the activity order | string user, if authenticated
 *     answers    u64be id | u64be sequence    result (model/result.ts)
 *     meta       'machine'                    u8 format | varint appliedIndex | u32 u32 state hash | varint timeMs | varint sweptMs
 *
 * They are written in the batch that changes them, or as its deferred writes (`Backend.deferWrites`), so no reader or checkpoint finds that
 * they do not match the keys. A memory backend omits them.
 */
import { BalsaError } from '@balsa/raft'
import { ByteReader, ByteWriter, messageOf } from '@balsa/util/internal'
import { allOf } from '../backend/all-of.js'
import type { BackendReplacement, TableReader, WriteBatch } from '../backend/backend.js'
import { keyFromString, keyToString } from '../backend/byte-string.js'
import { CLIENT_NONCE_BYTES } from '../model/limits.js'
import { u64At, u64Key } from '../mvcc/table-keys.js'
import { type CommandResult, readResult, writeResult } from '../model/result.js'
import { type PlacedSession, SessionTable } from './sessions.js'
import { StateHash } from '../model/state-hash.js'
import { MAX_CLUSTER_VERSION, newerVersion } from '../model/cluster-version.js'
import { readCluster } from '../mvcc/cluster-state.js'

/** The format number for a cluster version. The layout never differs: the number only keeps older releases from opening a newer state. */
const formatOf = (clusterVersion: number): number => 1 + clusterVersion
/** This key must sort after the other keys of `meta`, because a replacement writes it last and needs ascending order. */
const MACHINE_KEY = 'machine'
const PAGE_ENTRIES = 256
const NUMBER_BYTES = 8
const writer = new ByteWriter(512)

export interface MachineState {
  readonly clusterVersion: number
  readonly appliedIndex: number
  readonly stateHash: StateHash
  readonly sessions: SessionTable
}

type Target = Pick<WriteBatch, 'put'> | BackendReplacement

/** Writes the sessions and results that have changed since the last call. */
export function saveSessions(batch: WriteBatch, sessions: SessionTable): void {
  for (const [id, { session, dropped, added }] of sessions.takeChanges().byId) {
    const key = u64Key(id)
    if (session === null) batch.delete('sessions', key)
    else putSession(batch, session)
    for (const sequence of dropped) batch.delete('answers', key + u64Key(sequence))
    for (const sequence of added.keys()) putAnswer(batch, key + u64Key(sequence), added.get(sequence) as CommandResult)
  }
}

/** Writes all sessions and the machine record to a replacement, awaiting `pause` between sessions. */
export async function saveAll(replacement: BackendReplacement, state: MachineState, pause: () => Promise<void> | null): Promise<void> {
  const { sessions } = state
  for (const session of sessions.byId()) {
    putSession(replacement, session)
    for (const [sequence, result] of [...session.results].sort(([a], [b]) => a - b)) {
      putAnswer(replacement, u64Key(session.id) + u64Key(sequence), result)
    }
    const pausing = pause()
    if (pausing !== null) await pausing
  }
  saveMachine(replacement, state)
  sessions.takeChanges()
}

/**
 * The cluster version of the state in these tables.
 *
 * @throws NEWER_VERSION (fatal) if this release cannot read them.
 */
export function storedClusterVersion(tables: Pick<TableReader, 'get'>): number {
  const [format, max] = [tables.get('meta', MACHINE_KEY)?.[0] ?? 0, formatOf(MAX_CLUSTER_VERSION)]
  if (format > max) throw newerVersion('the key/value state', `its table format is ${format}, and this release reads up to ${max}`)
  return readCluster(tables).version
}

/** Like `storedClusterVersion`, but without validation, and cheap enough to call for every batch. */
export const recordedClusterVersion = (tables: Pick<TableReader, 'get'>): number =>
  (tables.get('meta', MACHINE_KEY)?.[0] ?? formatOf(1)) - formatOf(0)

/** Loads the machine record and sessions, or the initial state from an empty backend. Throws CORRUPT (fatal). */
export function loadMachine(tables: TableReader): MachineState {
  const clusterVersion = storedClusterVersion(tables)
  const bytes = tables.get('meta', MACHINE_KEY)
  if (bytes === undefined) return { clusterVersion, appliedIndex: 0, stateHash: new StateHash(), sessions: new SessionTable() }
  try {
    return readMachine(tables, bytes, clusterVersion)
  } catch (cause) {
    if (cause instanceof BalsaError && cause.code !== 'MALFORMED') throw cause
    const reason = messageOf(cause)
    throw new BalsaError('CORRUPT', `cannot read the state machine's metadata or sessions: ${reason}`, { cause })
  }
}

/** The cluster time of the last command in these tables, without reading the sessions. Null if they do not record it. */
export function storedTimeMs(tables: TableReader): number | null {
  const bytes = tables.get('meta', MACHINE_KEY)
  return bytes === undefined ? null : decodeMachine(bytes, storedClusterVersion(tables)).sessions.timeMs
}

function decodeMachine(bytes: Uint8Array, clusterVersion: number): MachineState {
  const reader = new ByteReader(bytes, 'machine')
  const format = reader.u8('format')
  if (format !== formatOf(clusterVersion)) reader.fail('format', `${format} does not match cluster version ${clusterVersion}`)
  const appliedIndex = reader.varint('appliedIndex')
  const stateHash = new StateHash(reader.u32('state hash'), reader.u32('state hash'))
  const sessions = new SessionTable()
  sessions.loadTimes(reader.varint('timeMs'), reader.varint('sweptMs'))
  reader.end()
  return { clusterVersion, appliedIndex, stateHash, sessions }
}

function readMachine(tables: TableReader, bytes: Uint8Array, clusterVersion: number): MachineState {
  const { appliedIndex, stateHash, sessions } = decodeMachine(bytes, clusterVersion)
  for (const session of readSessions(tables).sort((a, b) => a.place - b.place)) sessions.load(session, session.place)
  sessions.takeChanges()
  return { clusterVersion, appliedIndex, stateHash, sessions }
}

function readSessions(tables: TableReader): PlacedSession[] {
  const found = new Map<number, PlacedSession>()
  for (const { key, value } of allOf(tables, 'sessions', PAGE_ENTRIES)) {
    const reader = new ByteReader(value, 'session')
    const session = {
      id: u64At(key, 0),
      nonce: keyToString(reader.raw('nonce', CLIENT_NONCE_BYTES)),
      ttlMs: reader.varint('ttlMs'),
      lastActiveMs: reader.varint('lastActiveMs'),
      firstUnanswered: reader.varint('firstUnanswered'),
      place: reader.varint('place'),
      user: reader.remaining > 0 ? reader.string('user') : '',
      results: new Map(),
    }
    reader.end()
    found.set(session.id, session)
  }
  for (const { key, value } of allOf(tables, 'answers', PAGE_ENTRIES)) {
    const reader = new ByteReader(value, 'answer')
    const session = found.get(u64At(key, 0))
    if (session === undefined) return reader.fail('session', 'a stored result has no session')
    session.results.set(u64At(key, NUMBER_BYTES), readResult(reader))
    reader.end()
  }
  return [...found.values()]
}

function putSession(to: Target, { id, nonce, ttlMs, lastActiveMs, firstUnanswered, place, user }: PlacedSession): void {
  writer.reset()
  writer.raw(keyFromString(nonce))
  writer.varint(ttlMs)
  writer.varint(lastActiveMs)
  writer.varint(firstUnanswered)
  writer.varint(place)
  if (user !== '') writer.string(user)
  to.put('sessions', u64Key(id), writer.take())
}

function putAnswer(to: Target, key: string, result: CommandResult): void {
  writer.reset()
  writeResult(writer, result)
  to.put('answers', key, writer.take())
}

export function saveMachine(to: Target, { clusterVersion, appliedIndex, stateHash, sessions }: MachineState): void {
  const [high, low] = stateHash.words
  writer.reset()
  writer.u8(formatOf(clusterVersion))
  writer.varint(appliedIndex)
  writer.u32(high)
  writer.u32(low)
  writer.varint(sessions.timeMs)
  writer.varint(sessions.sweptMs)
  to.put('meta', MACHINE_KEY, writer.take())
}
