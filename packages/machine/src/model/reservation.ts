/**
 * How a transaction asks to reserve a key (machine/reservations.ts). Its failure branch counts the key with a revision filter that nothing
 * can match, and gives the duration in ms as the limit. A count ignores both, so no application has a use for that operation, and members
 * of earlier releases apply it with the same result.
 */
import type { RangeRequest } from './key-range.js'
import type { Txn } from './txn.js'

/** No reservation ends later than this after it was made, because its holder may be dead. */
export const MAX_RESERVATION_MS = 400

const MARK = { countOnly: true, minModRevision: 2, maxModRevision: 1 } as const

/** The options of a range operation that reserves its key. */
export const reservingFor = (durationMs: number): typeof MARK & { readonly limit: number } => ({ limit: durationMs, ...MARK })

const isReserving = ({ countOnly, minModRevision, maxModRevision, rangeEnd }: RangeRequest): boolean =>
  countOnly && minModRevision === MARK.minModRevision && maxModRevision === MARK.maxModRevision && rangeEnd.length === 0

/** Returns what the transaction asks to reserve if it fails, or null. */
export function reservationOf({ failure }: Txn): { readonly keys: readonly Uint8Array[]; readonly durationMs: number } | null {
  if (failure.length === 0) return null
  const marks = failure.flatMap((operation) => (operation.type === 'range' && isReserving(operation.request) ? [operation.request] : []))
  return marks[0] === undefined ? null : { keys: marks.map(({ key }) => key), durationMs: marks[0].limit }
}
