/**
 * The clock of expiring keys, from cluster version 8. A key ends at the earlier of two deadlines: its TTL of running time, which is
 * cluster time, and the wall time of its write plus its TTL. Wall time is cluster time plus an offset, which a leader logs when its epoch
 * begins and whenever the majority's clocks jump.
 *
 * A key's deadline is two numbers that never change, so a jump rewrites no key. Two rules follow from that:
 *
 * - An index cannot keep keys in the order of their ends, so it lists each at a time that is not later. A forward jump moves all listed
 *   times ahead, through `shiftMs`. A key that is still live at its listed time is listed again.
 * - A backward jump would bring back a key that has ended but is not deleted yet. It therefore takes effect only when there is none.
 *
 *     varint epoch number | signed offsetMs | varint shiftMs | varint downtimeMs | signed peakOffsetMs
 */
import type { ByteReader, ByteWriter } from '@balsa/util/internal'
import { readSigned, writeSigned } from '../model/txn-codec.js'

export interface KeyClock {
  /** The number of the epoch of the last reading. */
  readonly epoch: number
  /** Wall time minus cluster time. */
  readonly offsetMs: number
  /** The time of the index of deadlines, minus cluster time. It never falls. */
  readonly shiftMs: number
  /** The time that cluster time has missed, which ages the history. In doubt history is kept, so only a new `peakOffsetMs` adds to it. */
  readonly downtimeMs: number
  readonly peakOffsetMs: number
}

/** A key has ended once either time is past. */
export interface KeyDeadline {
  /** In cluster time. */
  readonly runningMs: number
  /** In Unix time. */
  readonly wallMs: number
}

/** Keeps sums of times safe integers, whatever the clocks report. */
const MAX_SUM_MS = 2 ** 51

export const deadlineAt = (runningMs: number, { offsetMs }: KeyClock): KeyDeadline => ({ runningMs, wallMs: runningMs + offsetMs })

/** The cluster time after which the key ends, unless the wall clock jumps. */
export const endOf = ({ runningMs, wallMs }: KeyDeadline, { offsetMs }: KeyClock): number => Math.min(runningMs, wallMs - offsetMs)

export const firstKeyClock = (epoch: number, offsetMs: number, downtimeMs: number, shiftMs: number): KeyClock => ({
  epoch,
  offsetMs,
  shiftMs: Math.min(MAX_SUM_MS, shiftMs),
  downtimeMs,
  peakOffsetMs: offsetMs,
})

/**
 * Returns the clock after a reading. `listedForMs` is the time after which every listed key is due. The index need not move further than
 * that, so a machine that boots in 1970 every day does not use up its range.
 */
export function withReading(clock: KeyClock, epoch: number, offsetMs: number, listedForMs: number): KeyClock {
  const peakOffsetMs = Math.max(clock.peakOffsetMs, offsetMs)
  return {
    epoch,
    offsetMs,
    shiftMs: Math.min(MAX_SUM_MS, clock.shiftMs + Math.min(listedForMs, Math.max(0, offsetMs - clock.offsetMs))),
    downtimeMs: Math.min(MAX_SUM_MS, clock.downtimeMs + peakOffsetMs - clock.peakOffsetMs),
    peakOffsetMs,
  }
}

export function writeKeyClock(writer: ByteWriter, clock: KeyClock): void {
  writer.varint(clock.epoch)
  writeSigned(writer, clock.offsetMs)
  writer.varint(clock.shiftMs)
  writer.varint(clock.downtimeMs)
  writeSigned(writer, clock.peakOffsetMs)
}

export const readKeyClock = (reader: ByteReader): KeyClock => ({
  epoch: reader.varint('clock epoch'),
  offsetMs: readSigned(reader, 'offsetMs'),
  shiftMs: reader.varint('shiftMs'),
  downtimeMs: reader.varint('downtimeMs'),
  peakOffsetMs: readSigned(reader, 'peakOffsetMs'),
})
