/**
 * What a store's member must do about its disk space, as pure functions of one sample and of what earlier samples have shown.
 *
 * A compaction cannot be undone, so it goes by the lasting free space: what the member would have with the largest volume of the last
 * LASTING_MS. The member's own growth lowers that at once, and another program only after LASTING_MS. A member that has just started has
 * no earlier samples, and believes the first one.
 */
import { invariant } from '@balsa/util/internal'
import { LASTING_MS } from '../ports/passing-errors.js'

/** The thresholds, in MiB. */
export const MIB = {
  /** A disk is low with less than this free, plus a sixteenth of the store's size. */
  ample: 1024,
  /** The lowest log size limit, a store's segment size on a low disk, and the least that is worth freeing. */
  least: 4,
  /** A store of this size always holds a reserve. The reported free bytes may be too high, or miss a quota. */
  largeStore: 16,
  /** The assumed fastest fill rate. The poll interval is the time that the free space would last at this rate. */
  filledPerMs: 2,
}
/** The free space that the reserve needs, as a multiple of its size. With less, the next write would release it again. */
export const RESERVE_MARGIN = 1.25
const POLL_MS = { min: 50, unknown: 200, max: 1000 }
/** When the reported free bytes fall to 0, a write is about to fail. If none has after this time, the report is wrong. */
const ZERO_REPORT_MS = 2 * POLL_MS.max

/** The free bytes that a file system reports. */
export type ReportedBytes = number | 'unknown'

export interface SpaceSample {
  readonly atMs: number
  /** `full`: a write has failed, and the reserve is not back. `stuck`: writes are blocked, and the reserve cannot help. */
  readonly disk: 'writable' | 'full' | 'stuck'
  /** The reserve is in the data directory. The state, and so the history, may be on a volume of its own, and so may the log. */
  readonly free: Readonly<Record<'data' | 'state' | 'log', ReportedBytes>>
  readonly fileBytes: number
  readonly logBytes: number
  /** The part of `fileBytes` that a compaction can free. */
  readonly historyBytes: number
  /** The size of the reserve file. */
  readonly heldBytes: number
  /** What the thresholds count as one MiB. */
  readonly mibBytes: number
}

/** The space that the member could use until `untilMs`: the free space plus its own bytes. Infinity if nothing showed a limit. */
interface Capacity {
  readonly untilMs: number
  readonly bytes: number
}

export interface SpaceMemory {
  /** The recent capacities that no later one has reached, so the first is the largest. */
  readonly capacities: readonly Capacity[]
  /** When the member was last full for a lasting cause. */
  readonly lackedAtMs: number | 'never'
  /** Whether the member is full because of a volume that holds no history. */
  readonly isOtherVolume: boolean
}

export const NO_MEMORY: SpaceMemory = { capacities: [], lackedAtMs: 'never', isOtherVolume: false }

export interface SpaceNeed {
  /** More garbage than this should be removed. */
  readonly garbageBytes: number
  /** Whether the history exceeds the free space, for a lasting cause. */
  readonly lacksRoom: boolean
  /** Whether giving up history would help. */
  readonly helps: boolean
}

type Store = Pick<SpaceSample, 'fileBytes' | 'mibBytes'>

/** A report of 0 does not show a limit, because root can write beyond it. */
export const credible = (reported: ReportedBytes): ReportedBytes => (reported === 0 ? 'unknown' : reported)

/** The bytes that can be written, as far as the report shows a limit. */
export const upperBound = (reported: ReportedBytes): number => (reported === 'unknown' ? Infinity : reported)

export const isAmple = (reported: ReportedBytes, { fileBytes, mibBytes }: Store): boolean =>
  reported !== 'unknown' && reported >= MIB.ample * mibBytes + fileBytes / 16

/** Enough for a log segment, pending changes and the live part of a data file, but less for a small store. */
export const reserveBytes = ({ fileBytes, mibBytes }: Store): number =>
  Math.ceil(Math.max(mibBytes, Math.min(fileBytes / 2, 24 * mibBytes + fileBytes / 8, 96 * mibBytes)))

/** The lower report of the reserve's volume and the state's. */
function lowerReport({ free: { data, state } }: SpaceSample): ReportedBytes {
  return data === 'unknown' || state === 'unknown' ? 'unknown' : Math.min(data, state)
}

export function pollDelayMs(sample: SpaceSample): number {
  if (sample.disk !== 'writable') return POLL_MS.min
  const reported = credible(lowerReport(sample))
  if (reported === 'unknown') return POLL_MS.unknown
  return Math.max(POLL_MS.min, Math.min(POLL_MS.max, reported / (MIB.filledPerMs * sample.mibBytes)))
}

export const wantsReserve = (sample: SpaceSample): boolean =>
  sample.disk !== 'writable' || !isAmple(lowerReport(sample), sample) || sample.fileBytes >= MIB.largeStore * sample.mibBytes

/** Decides whether the store must free space, and returns what to remember for the next sample. */
export function decideSpace(memory: SpaceMemory, sample: SpaceSample): { readonly need: SpaceNeed; readonly memory: SpaceMemory } {
  const { atMs, disk, historyBytes, fileBytes, logBytes, heldBytes } = sample
  invariant(Math.min(historyBytes, fileBytes, logBytes, heldBytes) >= 0, 'sizes are not negative', { historyBytes, fileBytes, logBytes })
  const capacities = withCapacity(memory.capacities, sample)
  const isFull = disk !== 'writable'
  // A lasting shortage that returns within LASTING_MS has not ended.
  const hasReturned = isFull && memory.lackedAtMs !== 'never' && atMs - memory.lackedAtMs < LASTING_MS
  const lacksRoom = hasReturned || exceedsLastingSpace(capacities, sample)
  const isOtherVolume = isFull && hasRoomForState(sample) && (memory.isOtherVolume || isOtherVolumeLow(sample))
  const helps = disk !== 'stuck' && !isOtherVolume && historyBytes > leastHelpfulBytes(sample)
  return {
    need: { garbageBytes: toleratedGarbageBytes(sample), lacksRoom, helps },
    memory: { capacities, isOtherVolume, lackedAtMs: lacksRoom && isFull ? atMs : memory.lackedAtMs },
  }
}

/** Only a failed write makes the free space 0. */
const freeBytes = ({ disk, free }: SpaceSample): number => (disk === 'writable' ? upperBound(credible(free.state)) : 0)

const isStateAmple = (sample: SpaceSample): boolean => sample.disk === 'writable' && isAmple(sample.free.state, sample)

function withCapacity(capacities: readonly Capacity[], sample: SpaceSample): readonly Capacity[] {
  const { atMs, disk, free } = sample
  const previous = capacities.at(-1)
  // Wait for the outcome of a report of 0. Recording "no limit" just before a write fails would make the member's growth look passing.
  if (disk === 'writable' && free.state === 0 && previous !== undefined && atMs - previous.untilMs < ZERO_REPORT_MS) return capacities
  const bytes = freeBytes(sample) + sample.fileBytes + sample.logBytes + sample.heldBytes
  // A sample holds until the next one, or a suspended process would decide from a single sample.
  const earlier = capacities.map((capacity) => (capacity === previous ? { ...capacity, untilMs: atMs } : capacity))
  return [...earlier.filter((capacity) => capacity.bytes > bytes && atMs - capacity.untilMs < LASTING_MS), { untilMs: atMs, bytes }]
}

function exceedsLastingSpace(capacities: readonly Capacity[], sample: SpaceSample): boolean {
  const [largest] = capacities
  invariant(largest !== undefined && largest.bytes >= (capacities.at(-1)?.bytes ?? 0), 'the first capacity is the largest')
  const lastingBytes = largest.bytes - sample.fileBytes - sample.logBytes - reserveBytes(sample)
  return !isStateAmple(sample) && sample.historyBytes > Math.max(freeBytes(sample), lastingBytes)
}

function hasRoomForState(sample: SpaceSample): boolean {
  const { state } = sample.free
  return isAmple(state, sample) || (state !== 'unknown' && state > RESERVE_MARGIN * reserveBytes(sample) + sample.historyBytes)
}

const isOtherVolumeLow = (sample: SpaceSample): boolean =>
  Math.min(upperBound(sample.free.data), upperBound(sample.free.log)) < RESERVE_MARGIN * reserveBytes(sample)

/** A full member gains something only if it gets its reserve back, or if the history outweighs the space that it still has. */
function leastHelpfulBytes(sample: SpaceSample): number {
  const [leastBytes, reported] = [MIB.least * sample.mibBytes, lowerReport(sample)]
  if (sample.disk === 'writable' || reported === 'unknown') return leastBytes
  return Math.max(leastBytes, Math.min(reported, RESERVE_MARGIN * reserveBytes(sample) - reported))
}

/** A defragmentation writes too, so a stuck member starts none. */
const toleratedGarbageBytes = (sample: SpaceSample): number =>
  isStateAmple(sample) || sample.disk === 'stuck' ? Infinity : Math.max(freeBytes(sample), MIB.least * sample.mibBytes)
