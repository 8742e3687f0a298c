import { BalsaError } from '@balsa/util/internal'
import type { Configuration, Entry, LogIndex, MemberId, SnapshotMeta } from '../base/types.js'
import { asIndex, EntryType } from '../base/types.js'
import { allowanceMs, isReachable, type Progress, syncedIndexOf } from './progress.js'
import { quorumValue } from './quorum.js'
import type { CoreState } from './state.js'

/**
 * A witness votes and stores the log without commands. The leader sends it entries of the type `stripped` and snapshots of 0 bytes. A
 * member that holds either can never lead, whatever the configuration says, because it could not replicate the missing data.
 */

const EMPTY = new Uint8Array(0)

export const isWitness = (configuration: Configuration, id: MemberId): boolean => configuration.witnesses.includes(id)

export function entriesTo(state: CoreState, progress: Progress, entries: readonly Entry[]): readonly Entry[] {
  return isWitness(state.configuration, progress.id) ? entries.map(stripped) : entries
}

const stripped = (entry: Entry): Entry =>
  entry.type === EntryType.command ? { ...entry, type: EntryType.stripped, payload: EMPTY } : entry

/**
 * The last index that this peer may receive. A witness gets an entry only after a voter with data has synced it. If the witness held the
 * only copy, it would refuse every candidate, and no member could obtain the command.
 */
export function lastIndexFor(state: CoreState, progress: Progress): LogIndex {
  const { configuration, log } = state
  if (!isWitness(configuration, progress.id)) return log.lastIndex
  const syncedBy = (id: MemberId): number => syncedIndexOf(state, id)
  let held: number = 0
  for (const id of configuration.voters) if (!isWitness(configuration, id)) held = Math.max(held, syncedBy(id))
  // An entry that the reachable witnesses cannot commit yet would only make them refuse the candidates that lack it.
  const committable = quorumValue(configuration, (id) => (id === progress.id || isReachableWitness(state, id) ? Infinity : syncedBy(id)))
  const spread = Math.min(committable, spreadIndex(state, configuration.voters), spreadIndex(state, configuration.votersOutgoing))
  return asIndex(Math.min(held, Math.max(spread, state.commitIndex), log.lastIndex))
}

function isReachableWitness(state: CoreState, id: MemberId): boolean {
  const peer = state.leadership?.progress.get(id)
  return peer !== undefined && isWitness(state.configuration, id) && isReachable(state, peer)
}

/**
 * The last index that a majority of these voters with data has, or all that keep up if they are fewer. A witness that got further, because
 * it is nearer to the leader, would refuse the other site's candidates once the leader's site has failed.
 */
function spreadIndex(state: CoreState, voters: readonly MemberId[]): number {
  const withData = voters.filter((id) => !isWitness(state.configuration, id))
  const indexes = withData.includes(state.id) ? [state.log.lastIndex] : []
  for (const peer of state.leadership?.peers ?? [])
    if (withData.includes(peer.id) && isWorthWaitingFor(state, peer)) indexes.push(peer.matchIndex)
  return indexes.sort((a, b) => b - a)[Math.min(withData.length >> 1, indexes.length - 1)] ?? Infinity
}

const isWorthWaitingFor = (state: CoreState, peer: Progress): boolean =>
  isReachable(state, peer) &&
  !state.lostPeers.has(peer.id) &&
  peer.state !== 'snapshot' &&
  peer.health !== 'fullDisk' &&
  !peer.catchUp.isOverdue(allowanceMs(state, peer), state.nowMs)

/** The voters with data that did not respond to this member's campaign, if a witness refused it. One of them has what the witness has. */
export function awaitedVoters({ configuration, votes }: CoreState): readonly MemberId[] {
  if (configuration.witnesses.every((id) => votes.get(id) !== false)) return []
  return configuration.voters.filter((id) => !votes.has(id) && !isWitness(configuration, id))
}

/** The snapshot that a witness gets. It has no `form`: a witness receives no data, and has no state machine that could accept a format. */
export function withoutState({ index, term, timeMs, configuration }: SnapshotMeta): SnapshotMeta {
  return { index, term, timeMs, configuration, sizeBytes: 0, checksum: 0 }
}

/** Whether this is a witness's snapshot, which only records where the log starts. */
export const isStateless = (meta: SnapshotMeta): boolean => meta.sizeBytes === 0

/**
 * Throws CORRUPT (fatal) before a member without data acknowledges anything as a full member. That happens if the change that added it as a
 * witness was never committed, and a later change adds it as a full member.
 */
export function requireData(state: CoreState): void {
  const { configuration, id } = state
  if (state.holdsData || isWitness(configuration, id) || configuration.members.every((member) => member.id !== id)) return
  throw new BalsaError('CORRUPT', 'this member was a witness and lacks data, but the configuration lists it as a member with data', {
    hint: 'Remove the member. Add it again under a new id, with an empty data directory.',
  })
}
