/**
 * The clock of expiring keys at cluster versions 3 to 7, which the `clock` commands of those versions need.
 *
 * "Key time" is cluster time plus the downtime during which cluster time stood still. Each leader logs a reading of the wall clock. If
 * the wall clock has advanced more than key time since the last reading, the difference counts as downtime.
 *
 * Key time never goes back, and only the first reading of an epoch moves it. A later reading means that the wall clock was set while the
 * leader's monotonic clock was running, so no time is missing.
 */
import { hasRule, RULE_VERSIONS } from '@balsa/raft/internal'
import type { ByteReader, ByteWriter } from '@balsa/util/internal'
import { readSigned, writeSigned } from '../../model/txn-codec.js'

export interface DowntimeClock {
  /** The number of the epoch of the last reading. */
  readonly epoch: number
  readonly downtimeMs: number
  /** Wall time minus key time. */
  readonly offsetMs: number
  /** The offset before the wall clock was last set. If the clock returns to it, say after a boot in 1970, that jump is not downtime. */
  readonly previousOffsetMs: number
}

/** Differences between wall clocks up to this size count as skew, not as a change of the clock. */
const MAX_CLOCK_SKEW_MS = 5000
/** Caps the downtime, so that deadlines stay safe integers whatever the clocks report. */
const MAX_DOWNTIME_MS = 2 ** 50

/** A longer jump may be the end of a clock that had lost its date, as after a boot in 1970. */
const LONGEST_OUTAGE_MS = 365 * 86_400_000

const mayBeOutage = (jumpMs: number): boolean => jumpMs >= -MAX_CLOCK_SKEW_MS && jumpMs <= LONGEST_OUTAGE_MS

/**
 * Whether the wall clock has returned to its previous offset, given how far it is ahead of each. Nothing tells such a return from an outage
 * of the same length, and in doubt a key must expire. So the previous offset counts only where the current one explains nothing.
 */
function isReturn(sinceCurrentMs: number, sincePreviousMs: number, version: number): boolean {
  if (!hasRule(version, 'downtimeInDoubt')) return Math.abs(sincePreviousMs) < Math.abs(sinceCurrentMs)
  return !mayBeOutage(sinceCurrentMs) && mayBeOutage(sincePreviousMs)
}

/** Returns the clock after a wall-clock reading `wallMs`, which was taken at cluster time `timeMs` and cluster version `version`. */
export function withOldReading(
  clock: DowntimeClock | undefined,
  epoch: number,
  wallMs: number,
  timeMs: number,
  version: number,
): DowntimeClock {
  const offsetMs = wallMs - timeMs - (clock?.downtimeMs ?? 0)
  if (clock === undefined) return { epoch, downtimeMs: 0, offsetMs, previousOffsetMs: offsetMs }
  const hasReturned = isReturn(offsetMs - clock.offsetMs, offsetMs - clock.previousOffsetMs, version)
  const [nearMs, farMs] = hasReturned ? [clock.previousOffsetMs, clock.offsetMs] : [clock.offsetMs, clock.previousOffsetMs]
  const aheadMs = offsetMs - nearMs
  if (epoch === clock.epoch || aheadMs < -MAX_CLOCK_SKEW_MS) {
    const previousOffsetMs = Math.abs(aheadMs) > MAX_CLOCK_SKEW_MS ? nearMs : farMs + aheadMs
    return { ...clock, epoch, offsetMs, previousOffsetMs }
  }
  const downtimeMs = Math.min(MAX_DOWNTIME_MS, clock.downtimeMs + Math.max(0, aheadMs))
  return { epoch, downtimeMs, offsetMs: nearMs, previousOffsetMs: farMs }
}

/**
 * Takes the first reading of cluster version 8 by the old rule, so that every key keeps the time that it had left. The result never
 * changes again, and converts the deadlines that are in key time: see `deadlineOf` in leases.ts.
 */
export function finalDowntimeClock(clock: DowntimeClock, epoch: number, wallOffsetMs: number): DowntimeClock {
  const last = withOldReading(clock, epoch, wallOffsetMs, 0, RULE_VERSIONS.downtimeInDoubt)
  return { ...last, offsetMs: wallOffsetMs - last.downtimeMs }
}

export function writeDowntimeClock(writer: ByteWriter, clock: DowntimeClock): void {
  writer.varint(clock.epoch)
  writer.varint(clock.downtimeMs)
  writeSigned(writer, clock.offsetMs)
  writeSigned(writer, clock.previousOffsetMs)
}

export const readDowntimeClock = (reader: ByteReader): DowntimeClock => ({
  epoch: reader.varint('clock epoch'),
  downtimeMs: reader.varint('downtimeMs'),
  offsetMs: readSigned(reader, 'offsetMs'),
  previousOffsetMs: readSigned(reader, 'previousOffsetMs'),
})
