import { BalsaError } from '@balsa/util/internal'
import type { CallOptions } from '../calls/calls.js'

/** Options of a replica's reads. */
export interface ReadOptions extends CallOptions {
  /**
   * - `linearizable` (default): sees everything that was committed before the read began.
   * - `lease`: the same guarantee, but refused if lease reads are disabled. For callers that rely on their low latency.
   * - `stale`: sees what this member has applied. The state never goes backward, even across a restart.
   */
  readonly consistency?: 'linearizable' | 'lease' | 'stale'
  /** For `stale`: the maximum age of the result in ms. Default: no limit. */
  readonly maxStaleMs?: number
}

/** The result of `Replica.readWithAge`. */
export interface AgedAnswer<Answer> {
  /** What the state machine returned. */
  readonly answer: Answer
  /** The result reflects every write committed more than this long ago. 0 for a linearizable read, Infinity if unknown. */
  readonly ageMs: number
}

/** Why these options must be refused, or null. */
export function requireReadOptions({ consistency = 'linearizable', maxStaleMs }: ReadOptions, leaseReads: boolean): BalsaError | null {
  if (maxStaleMs !== undefined && (consistency !== 'stale' || !(maxStaleMs >= 0))) {
    return new BalsaError('INVALID', `maxStaleMs must be at least 0 and requires a stale read; got ${maxStaleMs}, ${consistency}`)
  }
  if (consistency === 'lease' && !leaseReads) {
    return new BalsaError('LEASES_OFF', 'lease reads are not enabled', {
      hint: 'Read linearizably, or enable lease reads on every member.',
    })
  }
  return null
}

export function tooStale(ageMs: number, maxStaleMs: number): BalsaError {
  const known = ageMs === Infinity ? 'is of unknown age' : `may be ${Math.ceil(ageMs)} ms old`
  return new BalsaError('TOO_STALE', `the state of this member ${known}, the read allows ${maxStaleMs} ms`, {
    hint: 'Ask another member, raise maxStaleMs, or read linearizably.',
  })
}
