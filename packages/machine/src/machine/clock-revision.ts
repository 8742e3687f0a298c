/**
 * The revision at which a restored or recovered cluster starts. It must be above every revision that clients have seen, or fencing tokens
 * would repeat. No constant jump can ensure that, because a backup does not show the jumps that came after it: Monday's backup, restored on
 * Tuesday and again on Wednesday, would start at the same revision twice. So the revision is taken from the wall clock, at a rate that
 * writes do not sustain.
 *
 * The members of a larger cluster are restored one by one, each at another time. Their state therefore only records that it awaits this
 * revision, and the first leader's epoch command carries it.
 */
import { MAX_BUMPED_REVISION } from '../model/limits.js'

/** The start of 2026. At this rate, revisions keep to 14 digits until 2057, which is all that Lua's `tostring` preserves. */
const START_MS = 1_767_225_600_000
const REVISIONS_PER_MS = 100
/** The jump if no clock can be used. It covers 11 days at 1,000 writes a second. */
export const FIXED_JUMP = 1_000_000_000

/** The revision to which a state at `revision` jumps. A clock that is behind that state gives way to the fixed jump. */
export function revisionAfterJump(revision: number, wallMs: number): number {
  // The limit leaves room for later jumps after a clock that is centuries ahead.
  const ofClock = Math.min(MAX_BUMPED_REVISION / 4, Math.floor(wallMs - START_MS) * REVISIONS_PER_MS)
  return ofClock > revision ? ofClock : revision + FIXED_JUMP
}
