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
/** For a machine whose clock has not been set. It covers 11 days at 1,000 writes a second. */
const LOWEST_CLOCK_REVISION = 1_000_000_000

export function clockRevisionAt(wallMs: number): number {
  const revision = Math.floor(wallMs - START_MS) * REVISIONS_PER_MS
  return Math.min(MAX_BUMPED_REVISION, Math.max(LOWEST_CLOCK_REVISION, revision))
}
