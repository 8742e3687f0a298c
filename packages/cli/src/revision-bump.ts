/** The `--bump-revision` and `--mark-compacted` flags of `snapshot restore` and `recover`, and the jump that is made without them. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { NodeRandom } from '@balsa/host'
import { clockRevisionAt, MAX_BUMPED_REVISION, recoveryCommands } from '@balsa/machine/internal'
import { hasRule } from '@balsa/raft/internal'
import { wholeNumber } from './selection.js'
import { UsageError } from './text.js'

export interface BumpFlags {
  readonly bumpRevision?: string
  readonly markCompacted?: boolean
}

interface Bump {
  readonly bumpRevision: number
  readonly markCompacted: boolean
  /** Whether the revision also rises to the one that the wall clock gives. */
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

/** The least jump, for a wrong clock. The clock's revisions pass it in 100 s, so it does not put the cluster ahead of a later restore. */
const MIN_BUMP = 10_000_000
/** The jump of several members at cluster version 7, whose leader cannot choose one. It covers 11 days at 1,000 writes a second. */
const FIXED_BUMP = 1_000_000_000

/** A store's revision jumps unless the flags forbid it. Other state has no revisions, and refuses the flags. Throws UsageError. */
export function readBump(flags: BumpFlags, isStore: boolean): Bump {
  const given = wholeNumber(flags.bumpRevision, '--bump-revision', 0)
  const followsClock = isStore && given === undefined
  const bumpRevision = given ?? (isStore ? MIN_BUMP : 0)
  if (bumpRevision > MAX_BUMP) throw new UsageError(`--bump-revision must be at most ${MAX_BUMP}, got ${bumpRevision}`)
  // Without the compaction, a watch would resume across the jump and never learn that writes it has seen are lost.
  const markCompacted = bumpRevision > 0 || flags.markCompacted === true
  if (markCompacted && !isStore) throw new UsageError('the state of replicate() or of a Replica has no revisions to bump or compact')
  return { bumpRevision, markCompacted, followsClock }
}

/** Decides how a backup at `revision` is rebased. Several members must get the same state, so only a sole one reads the clock. */
export function restoreBump(
  { followsClock, ...bump }: Bump,
  cluster: { readonly revision: number; readonly members: number; readonly clusterVersion: number },
): RestoreBump {
  const fixed = { ...bump, awaitsClockRevision: false, isFixed: true }
  if (!followsClock) return fixed
  if (cluster.members === 1)
    return { ...fixed, bumpRevision: Math.max(bump.bumpRevision, clockRevisionAt(Date.now()) - cluster.revision), isFixed: false }
  if (hasRule(cluster.clusterVersion, 'clockRevisions')) return { ...bump, awaitsClockRevision: true, isFixed: false }
  return { ...fixed, bumpRevision: FIXED_BUMP }
}

const bumpOf = (flags: BumpFlags, directory: string): Bump => readBump(flags, existsSync(join(directory, 'tables')))

/** Returns the commands that `recover` appends to the log. A custom state machine gets none, as it would not understand them. */
export function bumpCommands(flags: BumpFlags, directory: string): readonly Uint8Array[] {
  const { followsClock, ...bump } = bumpOf(flags, directory)
  return recoveryCommands({ ...bump, atLeast: followsClock ? clockRevisionAt(Date.now()) : 0 }, new NodeRandom())
}

/** The line of `recover`'s plan that describes those commands. Empty if there are none. */
export function describeBump(flags: BumpFlags, directory: string): string {
  const { bumpRevision, markCompacted, followsClock } = bumpOf(flags, directory)
  const jump = followsClock ? `to at least ${clockRevisionAt(Date.now())}` : `by ${bumpRevision}`
  return markCompacted ? `The revision rises ${jump}, and all older revisions are compacted.\n` : ''
}
