/** The `--bump-revision` and `--mark-compacted` flags of `snapshot restore` and `recover`, and the jump that is made without them. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { NodeRandom } from '@balsa/host'
import { FIXED_JUMP, MAX_BUMPED_REVISION, recoveryCommands, revisionAfterJump } from '@balsa/machine/internal'
import { wholeNumber } from './selection.js'
import { UsageError } from './text.js'

export interface BumpFlags {
  readonly bumpRevision?: string
  readonly markCompacted?: boolean
}

interface Bump {
  readonly bumpRevision: number
  readonly markCompacted: boolean
  /** Whether the wall clock gives the revision, in place of `bumpRevision`. */
  readonly followsClock: boolean
}

export interface RestoreBump {
  readonly bumpRevision: number
  readonly markCompacted: boolean
  readonly awaitsClockRevision: boolean
  /** Whether the jump is a fixed number, which an earlier restore may have used too. */
  readonly isFixed: boolean
}

/** The largest --bump-revision. It leaves ample room below the largest revision, because `recover` cannot know the current revision. */
const MAX_BUMP = MAX_BUMPED_REVISION / 4

/** The least jump of `recover`, for a clock that is behind. A correct clock passes it in 10 s, so a later restore starts higher. */
const RECOVERY_BUMP = 1_000_000

/** A store's revision jumps unless the flags forbid it. Other state has no revisions, and refuses the flags. Throws UsageError. */
export function readBump(flags: BumpFlags, isStore: boolean): Bump {
  const given = wholeNumber(flags.bumpRevision, '--bump-revision', 0)
  const followsClock = isStore && given === undefined
  const bumpRevision = given ?? 0
  if (bumpRevision > MAX_BUMP) throw new UsageError(`--bump-revision must be at most ${MAX_BUMP}, got ${bumpRevision}`)
  // Without the compaction, a watch would resume across the jump and never learn that writes it has seen are lost.
  const markCompacted = followsClock || bumpRevision > 0 || flags.markCompacted === true
  if (markCompacted && !isStore) throw new UsageError('the state of replicate() or of a Replica has no revisions to bump or compact')
  return { bumpRevision, markCompacted, followsClock }
}

/** Decides how a backup at `revision` is rebased. Several members must get the same state, so only a sole one reads the clock. */
export function restoreBump(
  { followsClock, ...bump }: Bump,
  cluster: { readonly revision: number; readonly members: number },
): RestoreBump {
  const fixed = { ...bump, awaitsClockRevision: false, isFixed: true }
  if (!followsClock) return fixed
  const jump = revisionAfterJump(cluster.revision, Date.now()) - cluster.revision
  const isFixed = jump === FIXED_JUMP
  if (cluster.members === 1) return { ...fixed, bumpRevision: jump, isFixed }
  return { ...fixed, awaitsClockRevision: true, isFixed }
}

const bumpOf = (flags: BumpFlags, directory: string): Bump => readBump(flags, existsSync(join(directory, 'tables')))

/** Returns the commands that `recover` appends to the log. A custom state machine gets none, as it would not understand them. */
export function bumpCommands(flags: BumpFlags, directory: string): readonly Uint8Array[] {
  const { followsClock, ...bump } = bumpOf(flags, directory)
  const byClock = { bumpRevision: RECOVERY_BUMP, atLeast: revisionAfterJump(0, Date.now()) }
  return recoveryCommands({ ...bump, ...(followsClock && byClock) }, new NodeRandom())
}

/** The line of `recover`'s plan that describes those commands. Empty if there are none. */
export function describeBump(flags: BumpFlags, directory: string): string {
  const { bumpRevision, markCompacted, followsClock } = bumpOf(flags, directory)
  const jump = followsClock ? `to at least ${revisionAfterJump(0, Date.now())}` : `by ${bumpRevision}`
  return markCompacted ? `The revision rises ${jump}, and all older revisions are compacted.\n` : ''
}
