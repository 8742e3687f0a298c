/** Converts responses to the results of single-key and lease calls. Each function throws on a response of the wrong type. */
import { type CommandResult, refusalError } from '@balsa/machine/internal'
import {
  type AppendResult,
  type CompactResult,
  type CompareAndPutResult,
  type DeleteResult,
  type GrantedLease,
  KeyValue,
  type PutResult,
  type RevokedLease,
} from '../store-types.js'
import type { StoreAnswer } from './backend.js'
import { unexpectedResponse } from './transactions.js'

export function resultOf(answer: StoreAnswer): CommandResult {
  if (answer.type === 'result') return answer.result
  throw unexpectedResponse(answer.type)
}

export function valueOf(answer: StoreAnswer, key: Uint8Array): KeyValue | null {
  if (answer.type !== 'value') throw unexpectedResponse(answer.type)
  return answer.record === null ? null : new KeyValue(key, answer.record.value, answer.record, answer.revision, answer.ageMs)
}

export function putResult(result: CommandResult): PutResult {
  if (result.type !== 'written') throw unexpectedResponse(result.type)
  const { createRevision, modRevision, version } = result.metadata
  return { revision: modRevision, createRevision, modRevision, version, previous: result.previous }
}

export function appendResult(result: CommandResult): AppendResult {
  if (result.type !== 'written') throw unexpectedResponse(result.type)
  return { ...putResult(result), valueBytes: result.valueBytes }
}

export function incrementResult(result: CommandResult): number {
  if (result.type !== 'incremented') throw unexpectedResponse(result.type)
  return result.value
}

export function deleteResult(result: CommandResult): DeleteResult {
  if (result.type !== 'deleted') throw unexpectedResponse(result.type)
  const deleted = result.previous !== null
  return { deleted, count: deleted ? 1 : 0, revision: result.revision, previous: result.previous, entries: [] }
}

export function compareAndPutResult(result: CommandResult): CompareAndPutResult {
  if (result.type === 'compareFailed') return { succeeded: false, revision: result.revision, actual: result.actual }
  return { succeeded: true, ...putResult(result) }
}

export function acquireResult(result: CommandResult): { readonly createRevision: number; readonly isFirst: boolean } {
  if (result.type !== 'txn') throw unexpectedResponse(result.type)
  return { createRevision: result.revision, isFirst: result.succeeded }
}

export function compactResult(result: CommandResult): CompactResult {
  if (result.type !== 'compacted') throw unexpectedResponse(result.type)
  return { revision: result.revision }
}

export function leaseResult(result: CommandResult): GrantedLease {
  if (result.type !== 'leaseGranted' && result.type !== 'leaseKept') throw unexpectedResponse(result.type)
  if (result.ttlMs === 0) throw refusalError('LEASE_NOT_FOUND')
  return { id: result.lease, ttlMs: result.ttlMs, revision: result.revision }
}

export function revokeResult(result: CommandResult): RevokedLease {
  if (result.type !== 'leaseRevoked') throw unexpectedResponse(result.type)
  return { count: result.deleted, revision: result.revision }
}
