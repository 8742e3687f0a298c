/**
 * Replaces a damaged state by a snapshot of any peer's applied state, and keeps the log, the term and the vote. It needs no leader.
 *
 * Safety: a peer applies only committed entries, so this is InstallSnapshot (paper, figure 13) from a member that need not lead.
 *
 *  - The snapshot reaches the start of the log, so every entry that this member acknowledged is in one or the other. It may be older than
 *    the damaged state: the log supplies the rest.
 *  - The log after the snapshot stays if it has the snapshot's last entry. Otherwise it ends earlier, or contradicts a committed entry.
 *  - The member adopts a higher term of the sender first, so it follows no leader that was deposed before those entries were committed.
 *  - Nothing changes until the whole snapshot is durable. After a crash at any later step the member opens, or fetches again.
 */
import { invariant } from '@balsa/util/internal'
import { isStateless } from '../core/witness.js'
import { DEFAULT_SEGMENT_BYTES } from '../log/durable-storage.js'
import { type RecoveredLog, recoverLog } from '../log/recovery.js'
import { SegmentWriter } from '../log/segment-writer.js'
import { SparePool } from '../log/spare-pool.js'
import { readStore } from '../log/survey.js'
import { asIndex, ZERO_TERM } from '../base/types.js'
import { type MemberFiles, nullIfDamaged } from './files.js'
import type { Position } from './messages.js'
import type { RebuildOptions } from './rebuild.js'
import { StagedSnapshot } from './staged-snapshot.js'
import type { StateChunk, StateNeed } from '../replica/snapshots/state-messages.js'

export interface IntactLog {
  readonly need: StateNeed
  /** The end of the log. It is compared with the positions that peers remember, to detect a rollback. */
  readonly position: Position
}

/** Runs a step, and repeats it while the disk is full. */
type WithSpace = <Result>(step: () => Promise<Result>) => Promise<Result>

async function readLogAlone(files: MemberFiles): Promise<RecoveredLog | null> {
  const { fileSystem, logDirectory: directory } = files
  return recoverLog({ ...files, directory, cacheBytes: 0, snapshot: null, startsAnywhere: true }, await fileSystem.list(directory))
}

/**
 * Returns where this member's log ends, and the conditions that a state fetched from a peer must meet to fit that log. Returns null if the
 * log is corrupt or belongs to a witness.
 */
export async function findIntactLog(files: MemberFiles): Promise<IntactLog | null> {
  const store = await readStore(files).catch(nullIfDamaged)
  const log = store?.log ?? (await readLogAlone(files).catch(nullIfDamaged))
  const snapshot = store?.snapshot?.meta
  if (log === null || log.strippedFrom !== null || (snapshot !== undefined && isStateless(snapshot))) return null
  const { state, place } = log
  const { term } = state.hardState
  const position = { term, sequence: place.nextSequence }
  // The first index at which the log can continue a state. A truncation can leave the oldest segment's head past the first entry, and the
  // term before that entry may be unknown.
  const start = Math.max(1, state.firstIndex - (state.previousTerm === null ? 0 : 1), place.segments[0]?.headLastIndex ?? 0)
  if (snapshot === undefined) return { position, need: { term, minIndex: asIndex(start), committedTerm: ZERO_TERM } }
  if (log.discard || start >= snapshot.index) return { position, need: { term, minIndex: snapshot.index, committedTerm: snapshot.term } }
  return { position, need: { term, minIndex: asIndex(start), committedTerm: state.termAt(start) ?? ZERO_TERM } }
}

/** Stores and installs a snapshot. Returns false, and changes nothing, if `chunks` ends early. */
export async function installState(
  files: MemberFiles,
  { need }: IntactLog,
  chunks: AsyncIterable<StateChunk>,
  options: RebuildOptions,
  withSpace: WithSpace,
): Promise<boolean> {
  const staged = new StagedSnapshot(files)
  try {
    for await (const chunk of chunks) {
      const { description } = chunk
      invariant(description.index >= need.minIndex, 'a fetched state reaches the start of the log', { index: description.index, ...need })
      await withSpace(() => staged.append(description, chunk.data))
      if (!chunk.isLast) continue
      await withSpace(() => staged.finish())
      if (chunk.senderTerm > need.term) await withSpace(() => adoptTerm(files, chunk, options))
      await withSpace(() => options.quarantineState())
      await withSpace(() => staged.install(description))
      return true
    }
    return false
  } finally {
    await staged.close()
  }
}

async function adoptTerm(files: MemberFiles, { senderTerm, description }: StateChunk, options: RebuildOptions): Promise<void> {
  const { fileSystem, logDirectory: directory, identity } = files
  const { segmentBytes = DEFAULT_SEGMENT_BYTES } = options
  const log = await readLogAlone(files).catch(nullIfDamaged)
  // The log became corrupt during the transfer. Skip this step: the next startup detects the corruption.
  if (log === null) return
  // The terms are equal if this step is repeated after a full disk. The member has then not voted in that term.
  const { term, votedFor } = log.state.hardState
  const isLater = senderTerm > term || (senderTerm === term && votedFor === null)
  invariant(isLater, 'adopting a term neither lowers the term nor erases its vote', { senderTerm, term, votedFor })
  const spares = new SparePool(fileSystem, directory, segmentBytes)
  await spares.removeLeftovers(await fileSystem.list(directory))
  const writer = await SegmentWriter.resume(
    { ...files, directory, incarnation: identity.incarnation, segmentBytes, spares, baseConfiguration: () => description.configuration },
    log.place,
  )
  try {
    await writer.addHardState({ term: senderTerm, votedFor: null })
    await writer.flush()
    writer.mark()
  } finally {
    await writer.close()
  }
}
