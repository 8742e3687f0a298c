/** The `--bump-revision` and `--mark-compacted` flags of `snapshot restore` and `recover`. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { NodeRandom } from '@balsa/host'
import { MAX_BUMPED_REVISION, recoveryCommands } from '@balsa/machine/internal'
import { wholeNumber } from './selection.js'
import { UsageError } from './text.js'

export interface BumpFlags {
  readonly bumpRevision?: string
  readonly markCompacted?: boolean
}

/** The largest --bump-revision. It leaves ample room below the largest revision, because `recover` cannot know the current revision. */
const MAX_BUMP = MAX_BUMPED_REVISION / 4

/** It covers 11 days at 1,000 writes a second. It is a constant, because each member is restored on its own and all must agree. */
const DEFAULT_BUMP = 1_000_000_000

/** A store's revision jumps unless the flags forbid it. Other state has no revisions, and refuses the flags. Throws UsageError. */
export function readBump(flags: BumpFlags, isStore: boolean): { readonly bumpRevision: number; readonly markCompacted: boolean } {
  const bumpRevision = wholeNumber(flags.bumpRevision, '--bump-revision', 0) ?? (isStore ? DEFAULT_BUMP : 0)
  if (bumpRevision > MAX_BUMP) throw new UsageError(`--bump-revision must be at most ${MAX_BUMP}, got ${bumpRevision}`)
  // Without the compaction, a watch would resume across the jump and never learn that writes it has seen are lost.
  const markCompacted = bumpRevision > 0 || flags.markCompacted === true
  if (markCompacted && !isStore) throw new UsageError('the state of replicate() or of a Replica has no revisions to bump or compact')
  return { bumpRevision, markCompacted }
}

const bumpOf = (flags: BumpFlags, directory: string) => readBump(flags, existsSync(join(directory, 'tables')))

/** Returns the commands that `recover` appends to the log. A custom state machine gets none, as it would not understand them. */
export const bumpCommands = (flags: BumpFlags, directory: string): readonly Uint8Array[] =>
  recoveryCommands(bumpOf(flags, directory), new NodeRandom())

/** The line of `recover`'s plan that describes those commands. Empty if there are none. */
export function describeBump(flags: BumpFlags, directory: string): string {
  const { bumpRevision, markCompacted } = bumpOf(flags, directory)
  return markCompacted ? `The revision rises by ${bumpRevision}, and all older revisions are compacted.\n` : ''
}
