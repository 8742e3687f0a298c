/** The commands in which several writes can share a log entry, by cluster version. */
import { type Command, MAX_BATCH_WRITES, MAX_SERIES_PUTS, mayJoinBatch, type WriteStamp } from '@balsa/machine/internal'
import { hasRule } from '@balsa/raft/internal'
import type { Draft } from './draft.js'

export interface BatchForm {
  readonly maxWrites: number
  /** Whether a put may hold several messages. Members of earlier cluster versions would deliver it as one. */
  readonly hasPacks: boolean
  holds(draft: Draft): boolean
  commandOf(stamp: WriteStamp, writes: readonly Draft[]): Command
}

const BATCH: BatchForm = {
  maxWrites: MAX_BATCH_WRITES,
  hasPacks: true,
  holds: mayJoinBatch,
  commandOf: (stamp, writes) => ({ type: 'batch', stamp, writes }),
}

const isExpiringPut = (draft: Draft): draft is Draft & { readonly type: 'put'; readonly ttlMs: number } =>
  draft.type === 'put' && draft.ttlMs !== undefined

const PUT_SERIES: BatchForm = {
  maxWrites: MAX_SERIES_PUTS,
  hasPacks: false,
  holds: isExpiringPut,
  commandOf: (stamp, writes) => ({ type: 'putSeries', stamp, puts: writes.filter(isExpiringPut) }),
}

/** Returns the form in which the write can be sent together with others, or null. */
export function batchFormOf(draft: Draft, clusterVersion: number): BatchForm | null {
  if (!hasRule(clusterVersion, 'putSeries')) return null
  const form = hasRule(clusterVersion, 'writeBatches') ? BATCH : PUT_SERIES
  return form.holds(draft) ? form : null
}
