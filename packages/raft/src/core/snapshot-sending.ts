import { invariant } from '../base/errors.js'
import type { SnapshotMeta } from '../base/types.js'
import type { Effects, Input } from './effects.js'
import { advanceCommit } from './leader.js'
import type { InstallSnapshotResponse } from './messages.js'
import type { Progress, SnapshotSending } from './progress.js'
import { replicateToWitnesses, replicate, startReplicating } from './replication.js'
import { recordResponse, startRetryTimer } from './retry.js'
import { compactLog } from './snapshot-receiving.js'
import type { CoreState, Leadership } from './state.js'
import { isStateless, snapshotTo } from './witness.js'

const NOTHING = new Uint8Array(0)

/**
 * The leader's side of InstallSnapshot (paper, section 7), with a window of chunks in flight. The follower acknowledges each chunk with the
 * offset that it expects next. If that offset stops advancing, the leader resends from there.
 *
 * The follower repeats its acknowledgement both after a lost chunk and after a duplicate chunk. So, as in TCP (RFC 6582, 6298), the leader
 * does not treat a repeated acknowledgement as a loss while retransmissions may be in flight, and it adapts the timeout to the link.
 * Otherwise each needless retransmission would cause another.
 */

/** The bounds of the retransmission timeout, in election timeouts. */
const MIN_RESEND_TIMEOUTS = 4
const MAX_RESEND_TIMEOUTS = 64

/** Starts sending the snapshot to a peer that needs compacted entries. */
export function beginSnapshot(state: CoreState, progress: Progress): void {
  const meta = state.snapshotMeta
  invariant(meta !== null, 'a compacted log has a snapshot below it', { firstIndex: state.log.firstIndex, peer: progress.id })
  progress.becomeSnapshot(snapshotTo(state, progress, meta), state.nowMs)
  state.effects.event({ type: 'peerState', peer: progress.id, state: 'snapshot' })
  requestChunks(state, progress)
}

/** Resends from the offset that the follower requested, or else from the last one that it acknowledged. */
export function resendSnapshot(state: CoreState, progress: Progress): void {
  const { sending } = progress
  if (sending === null) return
  const offset = sending.wanted ?? sending.stored
  if (offset < sending.stored) sending.rewoundMs = state.nowMs
  sending.repeatedBelow = Math.max(sending.repeatedBelow, sending.offset)
  sending.offset = offset
  sending.stored = offset
  sending.wanted = null
  requestChunks(state, progress)
}

function requestChunks(state: CoreState, progress: Progress): void {
  const { sending } = progress
  if (sending === null) return
  const { meta } = sending
  if (isStateless(meta)) {
    sendChunk(state, progress, sending, { meta, offset: 0, data: NOTHING, done: true })
    return
  }
  const { snapshotChunkBytes, snapshotWindowBytes } = state.options
  // A follower that has all bytes but has not reported the installation gets an empty final chunk.
  while (sending.offset < meta.sizeBytes || sending.stored >= meta.sizeBytes) {
    const inFlight = sending.offset - sending.stored
    if (inFlight > 0 && inFlight + snapshotChunkBytes > snapshotWindowBytes) return
    const maxBytes = Math.min(snapshotChunkBytes, meta.sizeBytes - sending.offset)
    state.effects.readSnapshot({ peer: progress.id, meta, offset: sending.offset, maxBytes, stored: sending.stored })
    sending.sentMs = state.nowMs
    sending.offset += maxBytes
    if (maxBytes === 0) return
  }
}

export const isSameSnapshot = (a: SnapshotMeta, b: SnapshotMeta): boolean =>
  a.index === b.index && a.term === b.term && a.sizeBytes === b.sizeBytes && a.checksum === b.checksum

export function handleSnapshotRead(state: CoreState, progress: Progress, input: Extract<Input, { type: 'snapshotRead' }>): void {
  const { sending } = progress
  if (sending === null || !isSameSnapshot(sending.meta, input.meta)) return
  // Drop the chunk if the window has moved since it was requested.
  if (input.offset < sending.stored || input.offset + input.data.length > sending.offset) return
  sendChunk(state, progress, sending, input)
}

function sendChunk(state: CoreState, progress: Progress, sending: SnapshotSending, chunk: Effects['snapshotChunks'][number]): void {
  const { meta: snapshot, offset, data, done } = chunk
  sending.sentMs = state.nowMs
  startRetryTimer(state, progress)
  state.send({ type: 'installSnapshot', from: state.id, to: progress.id, term: state.term, snapshot, offset, data, done })
}

/** Switches to a copy of the durable state, or to the file that has replaced a lost one, at the same or a later index. */
export function handleSnapshotOffered(state: CoreState, progress: Progress, meta: SnapshotMeta): void {
  if (progress.sending === null || meta.index < progress.sending.meta.index || isStateless(progress.sending.meta)) return
  progress.becomeSnapshot(meta, state.nowMs)
  requestChunks(state, progress)
}

/**
 * Called when the snapshot cannot be read. If a newer one has replaced it, the leader sends that. Otherwise `continueSnapshot` restarts the
 * transfer later, because an immediate retry would spin.
 */
export function handleSnapshotReadFailed(state: CoreState, progress: Progress): void {
  const { sending } = progress
  if (sending === null) return
  if (state.snapshotMeta !== null && !isSameSnapshot(sending.meta, state.snapshotMeta)) {
    beginSnapshot(state, progress)
  } else {
    sending.offset = 0
    sending.stored = 0
    sending.wanted = null
    sending.sentMs = state.nowMs
  }
}

/** Called for each heartbeat response during a transfer. Retransmits if chunks or acknowledgements appear to be lost. */
export function continueSnapshot(state: CoreState, progress: Progress): void {
  const { sending } = progress
  if (sending === null) return
  const { heartbeatIntervalMs, electionTimeoutMs } = state.options
  if (sending.wanted !== null) {
    if (state.nowMs - sending.sentMs >= heartbeatIntervalMs) resendSnapshot(state, progress)
    return
  }
  const timeoutMs = Math.min(MAX_RESEND_TIMEOUTS * electionTimeoutMs, Math.max(MIN_RESEND_TIMEOUTS * electionTimeoutMs, sending.timeoutMs))
  if (state.nowMs - Math.max(sending.sentMs, sending.respondedMs) < timeoutMs) return
  sending.timeoutMs = 2 * timeoutMs
  sending.hasTimedOut = true
  resendSnapshot(state, progress)
}

export function handleInstallResponse(
  state: CoreState,
  leadership: Leadership,
  progress: Progress,
  message: InstallSnapshotResponse,
): void {
  recordResponse(state, progress)
  if (message.installed) {
    if (message.snapshotIndex > state.log.lastIndex) return
    const hasAdvanced = progress.acknowledged(message.snapshotIndex, state.commitIndex)
    if (progress.state === 'snapshot' && message.snapshotIndex >= (progress.sending?.meta.index ?? Infinity)) {
      startReplicating(state, progress)
      compactLog(state)
    }
    if (hasAdvanced) advanceCommit(state, leadership)
    if (state.leadership !== leadership) return
    replicateToWitnesses(state, leadership)
    replicate(state, progress, true)
    return
  }
  const { sending } = progress
  if (sending !== null && message.snapshotIndex === sending.meta.index) storedUpTo(state, progress, sending, message.nextOffset)
}

function storedUpTo(state: CoreState, progress: Progress, sending: SnapshotSending, nextOffset: number): void {
  // An offset past the end belongs to a different file.
  if (nextOffset > sending.meta.sizeBytes) return
  // Karn's rule: after a timeout, the response may belong to either attempt, so it gives no round-trip time.
  if (!sending.hasTimedOut) sending.timeoutMs = 4 * (state.nowMs - sending.respondedMs)
  sending.hasTimedOut = false
  sending.respondedMs = state.nowMs
  if (nextOffset === sending.stored && nextOffset <= sending.repeatedBelow) return
  if (nextOffset > sending.stored) {
    sending.stored = nextOffset
    sending.advancedMs = state.nowMs
    sending.offset = Math.max(sending.offset, nextOffset)
    sending.wanted = null
    requestChunks(state, progress)
    return
  }
  // Going back to an earlier offset for every duplicate or delayed response would double the traffic. So resend at most once per heartbeat
  // interval. After a duplicate response, resend only if nothing was sent for a whole interval.
  const { heartbeatIntervalMs } = state.options
  const sinceMs = nextOffset === sending.stored ? sending.sentMs : sending.rewoundMs
  sending.wanted = nextOffset
  if (state.nowMs - sinceMs >= heartbeatIntervalMs) resendSnapshot(state, progress)
}
