/**
 * The writes with which a queue's worker registers, and claims and releases jobs. A full store accepts them as it accepts deletes, because
 * workers free its space, and without claims two of them would run the same job. This file bounds their size, and mvcc/worker-room.ts
 * their number. kv/libraries/jobs/layout.ts describes the keys.
 */
import type { Random } from '@balsa/raft'
import { type ByteString, keyToString } from '../backend/byte-string.js'
import { drawMarkedLease, hasMark } from './lease-ids.js'
import type { PutOperation } from './txn.js'

const WORKER_KEY = /_jobs\/1\/[^/]+\/(?=(todo|working|line|worker|session\/worker)\/)/
export const WORKER_LEASE_MARK = 0x2ba16n

/** Fits the longest error that a worker records, even if JSON escapes every character. */
export const MAX_TOKEN_BYTES: number = 48 * 1024
/** The other keys hold a time, a number or a job's id. */
const MAX_OTHER_BYTES = 1024

export interface WorkerKey {
  readonly kind: 'token' | 'line' | 'registration'
  /** The queue's prefix and the key's name. A token keeps it when it moves, and its line has the same. */
  readonly name: ByteString
}

/** Returns null for a key that workers do not write. */
export function workerKeyOf(bytes: Uint8Array): WorkerKey | null {
  const key = keyToString(bytes)
  const match = WORKER_KEY.exec(key)
  if (match === null) return null
  const [queue, folder] = [key.slice(0, match.index + match[0].length), match[1]]
  if (folder === 'todo' || folder === 'working') return { kind: 'token', name: queue + key.slice(key.lastIndexOf('/') + 1) }
  return { kind: folder === 'line' ? 'line' : 'registration', name: queue + key.slice(`${queue}${folder}/`.length) }
}

/** Whether the put has the key and the size of a worker's. */
export function isWorkerPut({ key, value, ttlMs }: PutOperation): boolean {
  const kind = workerKeyOf(key)?.kind
  if (kind === undefined || value === null || ttlMs !== undefined) return false
  return value.length <= (kind === 'token' ? MAX_TOKEN_BYTES : MAX_OTHER_BYTES)
}

export const drawWorkerLease = (random: Random): bigint => drawMarkedLease(WORKER_LEASE_MARK, random)

export const isWorkerLease = (id: bigint): boolean => hasMark(id, WORKER_LEASE_MARK)
