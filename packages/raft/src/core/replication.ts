import type { Entry, LogIndex, Term } from '../base/types.js'
import { asIndex } from '../base/types.js'
import type { AppendEntriesResponse, AppendRejection, HeartbeatResponse } from './messages.js'
import { measureDelivery, recordLoss, yieldToBetterLeader } from './blocked-peers.js'
import { considerHandover } from './handover.js'
import { startRoundIfDue } from './lease.js'
import { delayIfSpare, mustWait } from './pacing.js'
import { isReachable, type Progress } from './progress.js'
import { isVoter } from './quorum.js'
import { confirmRound } from './read-index.js'
import { advanceCommit, lacksCommit, notifyCommit } from './leader.js'
import { recordResponse, startRetryTimer } from './retry.js'
import { beginSnapshot, continueSnapshot, endSnapshot, hasOutgrownSnapshot } from './snapshot-sending.js'
import type { CoreState, Leadership } from './state.js'
import { advanceTransfer } from './transfer.js'
import { entriesTo, lastIndexFor } from './witness.js'

/** Log replication from the leader to one follower: paper, section 5.3, with pipelining. */

/** How many payload bytes stay cached after they are applied and every live follower has them. */
const SETTLED_CACHE_BYTES = 256 * 1024

/**
 * Evicts applied entries from the cache; storage still has them. Entries that all live followers have are evicted early, before the garbage
 * collector promotes them to the old generation.
 */
export function evictApplied(state: CoreState): void {
  const { log, appliedIndex, leadership } = state
  const { logCacheBytes } = state.options
  let settled: number = appliedIndex
  for (const peer of leadership?.peers ?? []) {
    // Keep nothing for a follower that is receiving a snapshot: the cache would evict those entries anyway before the transfer ends.
    if (peer.snapshot === null && isReachable(state, peer)) settled = Math.min(settled, peer.matchIndex)
  }
  log.evict(asIndex(settled), Math.min(SETTLED_CACHE_BYTES, logCacheBytes))
  log.evict(appliedIndex, logCacheBytes)
}

/** Sends or schedules the entries that the follower lacks. `evenEmpty` sends an append now even without entries, to detect a loss. */
export function replicate(state: CoreState, progress: Progress, evenEmpty: boolean): void {
  if (evenEmpty || !delayIfSpare(state, progress)) sendEntries(state, progress, evenEmpty)
}

/** Sends as many entries as the follower's window allows, even if it is spare. */
export function sendEntries(state: CoreState, progress: Progress, evenEmpty: boolean): void {
  if (progress.isRemoved) return
  const { maxInflightMessages, maxInflightBytes } = state.options
  let empty = evenEmpty
  while (progress.state !== 'snapshot' && progress.loadingFrom === null) {
    if (progress.state === 'probe' && progress.probeSent) return
    if (progress.state === 'replicate' && progress.inflight.isFull(maxInflightMessages, maxInflightBytes)) return
    if (progress.nextIndex > lastIndexFor(state, progress) && !empty) return
    if (!empty && mustWait(state, progress)) return
    empty = false
    const prevLogIndex = asIndex(progress.nextIndex - 1)
    const prevLogTerm = state.log.termAt(prevLogIndex)
    if (prevLogTerm === null) {
      beginSnapshot(state, progress)
      return
    }
    const entries = entriesFor(state, progress)
    if (entries === null) return
    sendAppend(state, progress, prevLogIndex, prevLogTerm, entries)
    if (entries.length === 0) return
  }
}

/** Returns the next entries for the follower. If they are not cached, requests them from storage for `handleLoaded`, and returns null. */
function entriesFor(state: CoreState, progress: Progress): readonly Entry[] | null {
  const { maxMessageBytes, maxEntriesPerMessage } = state.options
  const last = lastIndexFor(state, progress)
  if (progress.nextIndex > last) return []
  const entries = state.log.slice(progress.nextIndex, last, maxMessageBytes, maxEntriesPerMessage)
  if (entries !== null) return entries
  progress.loadingFrom = progress.nextIndex
  state.effects.load({ peer: progress.id, from: progress.nextIndex, to: last, maxBytes: maxMessageBytes })
  return null
}

function sendAppend(state: CoreState, progress: Progress, prevLogIndex: LogIndex, prevLogTerm: Term, wanted: readonly Entry[]): void {
  const entries = entriesTo(state, progress, wanted)
  const lastSent = asIndex(prevLogIndex + entries.length)
  startRoundIfDue(state)
  state.send({
    type: 'appendEntries',
    from: state.id,
    to: progress.id,
    term: state.term,
    prevLogIndex,
    prevLogTerm,
    leaderCommit: state.commitIndex,
    round: state.reads.currentRound,
    fresh: progress.reads.fresh,
    keepFrom: state.retention.keepFrom,
    entries,
  })
  // An append replaces the next heartbeat only if no earlier append is in flight. On a slow link it might wait behind earlier ones.
  // Only the response to a heartbeat reports on a learner's state machine.
  if (progress.inflight.count === 0 && !progress.isStateBehind)
    progress.pacing.nextHeartbeatMs = state.nowMs + state.options.heartbeatIntervalMs
  progress.pacing.lastAppendMs = state.nowMs
  const last = lastIndexFor(state, progress)
  progress.pacing.isBehind = lastSent < last
  if (last > progress.matchIndex) progress.catchUp.startRound(last, state.nowMs)
  progress.pacing.appendAtMs = Infinity
  progress.pacing.notifyAtMs = Infinity
  progress.pacing.sentCommit = asIndex(Math.max(progress.pacing.sentCommit, Math.min(state.commitIndex, lastSent)))
  if (progress.state === 'probe' && !progress.probeSent) progress.delivery.probeBytes = payloadBytes(entries)
  if (progress.state === 'probe') progress.probeSent = true
  else if (entries.length > 0) progress.sent(lastSent, payloadBytes(entries))
  startRetryTimer(state, progress)
}

function payloadBytes(entries: readonly Entry[]): number {
  let bytes = 0
  for (const entry of entries) bytes += entry.payload.length
  return bytes
}

/** Sends witnesses the entries that they may now receive. Called when a voter with data has synced more entries. */
export function replicateToWitnesses(state: CoreState, leadership: Leadership): void {
  for (const id of state.configuration.witnesses) {
    const progress = leadership.progress.get(id)
    if (progress !== undefined) replicate(state, progress, false)
  }
}

/** Sends the entries that storage has read for this follower, if it still needs them. */
export function handleLoaded(state: CoreState, progress: Progress, from: LogIndex, read: readonly Entry[]): void {
  if (progress.loadingFrom !== from) return
  progress.loadingFrom = null
  const last = lastIndexFor(state, progress)
  const entries = (read[read.length - 1]?.index ?? 0) <= last ? read : read.filter(({ index }) => index <= last)
  // The log or nextIndex may have changed during the read.
  const prevLogIndex = asIndex(from - 1)
  const prevLogTerm = state.log.termAt(prevLogIndex)
  const usable = progress.nextIndex === from && prevLogTerm !== null && entries.length > 0 && stillInLog(state, entries)
  if (usable && progress.state !== 'snapshot') sendAppend(state, progress, prevLogIndex, prevLogTerm, entries)
  sendEntries(state, progress, false)
}

function stillInLog(state: CoreState, entries: readonly Entry[]): boolean {
  const first = entries[0]
  const last = entries[entries.length - 1]
  return (
    first !== undefined && last !== undefined && state.log.termAt(first.index) === first.term && state.log.termAt(last.index) === last.term
  )
}

export function handleAppendResponse(state: CoreState, leadership: Leadership, progress: Progress, message: AppendEntriesResponse): void {
  recordResponse(state, progress)
  confirmRound(state, leadership, progress, message)
  if (message.rejected !== null) {
    if (progress.state === 'replicate') recordLoss(state, progress)
    if (backUpNextIndex(state, progress, message.rejected)) replicate(state, progress, true)
    return
  }
  // A follower cannot match beyond the leader's log. Ignore such a faulty response.
  if (message.matchIndex > state.log.lastIndex) return
  const hasAdvanced = progress.acknowledged(message.matchIndex, state.commitIndex)
  // A delayed acknowledgement must not end a probe: each one would make the leader send its whole window again.
  const endsProbe = progress.state === 'probe' && message.matchIndex >= progress.matchIndex
  if (endsProbe && !hasAdvanced) recordLoss(state, progress)
  if (endsProbe || hasOutgrownSnapshot(state, progress)) startReplicating(state, progress)
  if (hasAdvanced) advanceCommit(state, leadership)
  // Committing its own removal makes a leader step down.
  if (state.leadership !== leadership) return
  if (hasAdvanced) replicateToWitnesses(state, leadership)
  replicate(state, progress, false)
  if (!hasAdvanced) return
  if (lacksCommit(state, progress)) notifyCommit(state, leadership)
  considerHandover(state, leadership)
  advanceTransfer(state, leadership)
}

/**
 * After a snapshot transfer, the leader keeps the log for this multiple of the transfer's duration. That is enough for a follower that
 * receives entries 25% faster than they are written. A slower follower may never catch up, and must not fill the leader's disk.
 */
const CATCHING_UP_PER_TRANSFER = 4

export function startReplicating(state: CoreState, progress: Progress): void {
  const { sending } = progress
  if (sending !== null) {
    const tookMs = state.nowMs - sending.beganMs
    progress.catchUp.keepLogUntilMs = state.nowMs + Math.max(CATCHING_UP_PER_TRANSFER * tookMs, 10 * state.options.electionTimeoutMs)
    progress.catchUp.installedMs = state.nowMs
    progress.isStateBehind = !isVoter(state.configuration, progress.id)
  }
  endSnapshot(state, progress, null)
  progress.becomeReplicate()
  state.effects.event({ type: 'peerState', peer: progress.id, state: 'replicate' })
}

/**
 * Decrements nextIndex by whole terms after a rejection (paper, end of section 5.3). Returns false for an outdated rejection, which would
 * repeat a probe or move nextIndex below matchIndex.
 */
function backUpNextIndex(state: CoreState, progress: Progress, rejection: AppendRejection): boolean {
  const { prevLogIndex, conflictTerm, conflictIndex } = rejection
  if (progress.state === 'snapshot' || prevLogIndex <= progress.matchIndex) return false
  if (progress.state === 'probe' && prevLogIndex !== progress.nextIndex - 1) return false
  const knownLast = conflictTerm === 0 ? null : state.log.lastIndexOfTerm(conflictTerm)
  const wanted = knownLast === null ? conflictIndex : knownLast + 1
  // nextIndex must decrease, or the leader would loop.
  const next = asIndex(Math.max(1, Math.min(wanted, prevLogIndex)))
  if (progress.state === 'replicate') state.effects.event({ type: 'peerState', peer: progress.id, state: 'probe' })
  progress.becomeProbe(next)
  return true
}

export function handleHeartbeatResponse(state: CoreState, leadership: Leadership, progress: Progress, message: HeartbeatResponse): void {
  if (yieldToBetterLeader(state, leadership, progress)) return
  measureDelivery(state, progress)
  recordResponse(state, progress)
  confirmRound(state, leadership, progress, message)
  progress.roundTrip.responded(message.round, state.nowMs, leadership.timeout.maxMs)
  progress.health = message.health
  progress.isStateBehind = message.isStateBehind === true
  considerHandover(state, leadership, progress.id)
  if (progress.snapshot !== null) {
    continueSnapshot(state, progress, progress.snapshot)
    return
  }
  if (progress.state === 'probe') {
    probeAgain(state, progress)
  } else if (progress.matchIndex < lastIndexFor(state, progress)) {
    // Heartbeats arrive, but entries are unacknowledged. If an append was lost, the follower rejects a later empty one, and the rejection
    // tells the leader where to resume.
    const stalled = state.nowMs - progress.pacing.lastAppendMs >= state.options.heartbeatIntervalMs
    const isFull = progress.inflight.isFull(state.options.maxInflightMessages, state.options.maxInflightBytes)
    if (stalled && isFull) sendEmptyAppend(state, progress)
    else replicate(state, progress, stalled)
  }
  advanceTransfer(state, leadership)
}

/**
 * Repeats a probe, with an empty append if the first is unanswered: the first may still be crossing a slow link or waiting for a disk, and
 * an empty append also finds the matching index. The entries are resent only on a network that loses messages (`retryMs`).
 */
function probeAgain(state: CoreState, progress: Progress): void {
  if (progress.probeSent && state.options.retryMs === 0) return sendEmptyAppend(state, progress)
  progress.probeSent = false
  replicate(state, progress, true)
}

/** Sends an append without entries. A follower with a hung disk still responds to heartbeats, and would buffer resent entries in memory. */
function sendEmptyAppend(state: CoreState, progress: Progress): void {
  const prevLogIndex = asIndex(progress.nextIndex - 1)
  const prevLogTerm = state.log.termAt(prevLogIndex)
  if (prevLogTerm === null) beginSnapshot(state, progress)
  else sendAppend(state, progress, prevLogIndex, prevLogTerm, [])
}
