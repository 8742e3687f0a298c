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

export function readBump(flags: BumpFlags): { readonly bumpRevision: number; readonly markCompacted: boolean } {
  const bumpRevision = wholeNumber(flags.bumpRevision, '--bump-revision', 0) ?? 0
  if (bumpRevision > MAX_BUMP) throw new UsageError(`--bump-revision must be at most ${MAX_BUMP}, got ${bumpRevision}`)
  return { bumpRevision, markCompacted: flags.markCompacted === true }
}

/** Returns the commands that `recover` appends to the log. Throws for a custom state machine, which would not understand them. */
export function bumpCommands(flags: BumpFlags, directory: string): readonly Uint8Array[] {
  const commands = recoveryCommands(readBump(flags), new NodeRandom())
  if (commands.length > 0 && !existsSync(join(directory, 'tables')))
    throw new UsageError(`--bump-revision and --mark-compacted need a key/value store, but ${directory} has no tables directory`)
  return commands
}
