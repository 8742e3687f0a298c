/**
 * The consistency of a read. It is encoded as u8 consistency (0 linearizable, 1 stale, 2 lease), followed for a stale read by a varint: 0
 * for any age, or else the maximum age in ms plus 1.
 */
import type { ByteReader, ByteWriter } from '@balsa/raft'

/**
 * - `linearizable`: sees every write that was acknowledged before the read began.
 * - `lease`: the same, served from the leader's lease. Refused with LEASES_OFF if leader leases are disabled.
 * - `stale`: sees what the receiving member has applied, of any age or at most `maxStaleMs` old.
 */
export type Consistency = 'linearizable' | 'lease' | 'stale'

export interface ReadMode {
  readonly consistency: Consistency
  /** For `stale` only: the maximum age in whole ms. A member that cannot prove that its state is this recent refuses with TOO_STALE. */
  readonly maxStaleMs?: number
}

/** The wire number is the position, so only append to this list. */
export const CONSISTENCIES: readonly Consistency[] = ['linearizable', 'stale', 'lease']

export function writeReadMode(writer: ByteWriter, { consistency, maxStaleMs }: ReadMode): void {
  writer.u8(CONSISTENCIES.indexOf(consistency))
  if (consistency === 'stale') writer.varint(maxStaleMs === undefined ? 0 : maxStaleMs + 1)
}

export function readReadMode(reader: ByteReader): ReadMode {
  const consistency = CONSISTENCIES[reader.u8('consistency')]
  if (consistency === undefined) return reader.fail('consistency', 'unknown')
  if (consistency !== 'stale') return { consistency }
  const bound = reader.varint('maxStaleMs')
  return bound === 0 ? { consistency } : { consistency, maxStaleMs: bound - 1 }
}

/** Encodes the age of a response: 0 if unknown, or else ms plus 1, rounded up so that it remains an upper bound. */
export function writeAge(writer: ByteWriter, ageMs: number | null): void {
  writer.varint(ageMs === null || !Number.isFinite(ageMs) ? 0 : Math.ceil(ageMs) + 1)
}

export function readAge(reader: ByteReader): number | null {
  const age = reader.varint('age')
  return age === 0 ? null : age - 1
}
