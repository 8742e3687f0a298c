import type { SnapshotMeta } from '../base/types.js'
import { recordLoss } from './blocked-peers.js'
import type { Input } from './effects.js'
import type { Progress, SnapshotSending } from './progress.js'
import { startRetryTimer } from './retry.js'
import { reportRestart, reportTransfer } from './snapshot-sending.js'
import type { CoreState } from './state.js'
import { TIMEOUTS } from './timers.js'

/**
 * Sends an open snapshot, with a window of chunks in flight. The follower responds to each chunk with the offset that it expects next.
 *
 * Silence does not show that chunks were lost: at 2 Mbit/s, a window of 16 MiB takes over a minute. So after a timeout the leader sends
 * only a probe, which is an empty chunk. It queues behind the others. If they were lost, the follower's response repeats its last offset,
 * and the leader resends from there.
 *
 * The follower also repeats its offset after a duplicate chunk, and after a needless probe. So, as in TCP (RFC 6582, 6298), the leader
 * ignores repetitions while those may be in flight, and it adapts the timeout to the link. Otherwise each retransmission would cause
 * another.
 */

const NOTHING = new Uint8Array(0)

/** A transfer reports its progress this many times. */
const PROGRESS_REPORTS = 10

export const isSameSnapshot = (a: SnapshotMeta, b: SnapshotMeta): boolean =>
  a.index === b.index && a.term === b.term && a.sizeBytes === b.sizeBytes && a.checksum === b.checksum

/** Asks the driver for as many chunks as the window allows. */
export function requestChunks(state: CoreState, progress: Progress): void {
  const { sending } = progress
  if (sending === null) return
  const { meta, stored } = sending
  // A follower that has all bytes, as a witness has from the start, gets an empty final chunk until it reports the installation.
  if (stored >= meta.sizeBytes) return sendChunk(state, progress, sending, meta.sizeBytes, NOTHING)
  const { snapshotChunkBytes, snapshotWindowBytes } = state.options
  while (sending.offset < meta.sizeBytes) {
    const inFlight = sending.offset - stored
    if (inFlight > 0 && inFlight + snapshotChunkBytes > snapshotWindowBytes) return
    const maxBytes = Math.min(snapshotChunkBytes, meta.sizeBytes - sending.offset)
    state.effects.readSnapshot({ peer: progress.id, meta, offset: sending.offset, maxBytes, stored })
    sending.sentMs = state.nowMs
    sending.offset += maxBytes
  }
}

export function handleSnapshotRead(state: CoreState, progress: Progress, input: Extract<Input, { type: 'snapshotRead' }>): void {
  const { sending } = progress
  if (sending === null || !isSameSnapshot(sending.meta, input.meta)) return
  // Drop the chunk if the window has moved since it was requested.
  if (input.offset < sending.stored || input.offset + input.data.length > sending.offset) return
  sendChunk(state, progress, sending, input.offset, input.data)
}

function sendChunk(state: CoreState, progress: Progress, sending: SnapshotSending, offset: number, data: Uint8Array): void {
  const { meta: snapshot } = sending
  const done = offset + data.length >= snapshot.sizeBytes
  sending.sentMs = state.nowMs
  startRetryTimer(state, progress)
  state.send({ type: 'installSnapshot', from: state.id, to: progress.id, term: state.term, snapshot, offset, data, done })
}

/** Resends from the offset that the follower requested, or else from the last one that it acknowledged. */
export function resendSnapshot(state: CoreState, progress: Progress): void {
  const { sending } = progress
  if (sending === null || progress.snapshot?.phase !== 'sending') return
  const offset = sending.wanted ?? sending.stored
  if (offset < sending.stored) sending.rewoundMs = state.nowMs
  if (offset === 0 && sending.stored > 0) reportRestart(state, progress, 'the peer has restarted, or has rejected what it received')
  sending.repeatedBelow = Math.max(sending.repeatedBelow, sending.offset)
  sending.offset = offset
  sending.stored = offset
  sending.wanted = null
  requestChunks(state, progress)
}

/** Resends if the follower has asked for that, and otherwise probes it once it has responded to no chunk for the timeout. */
export function probeIfSilent(state: CoreState, progress: Progress): void {
  const { sending } = progress
  if (sending === null) return
  const { heartbeatIntervalMs, electionTimeoutMs } = state.options
  if (sending.wanted !== null && progress.snapshot?.phase === 'sending') {
    if (state.nowMs - sending.sentMs >= heartbeatIntervalMs) resendSnapshot(state, progress)
    return
  }
  const timeoutMs = Math.min(
    TIMEOUTS.chunkProbe.max * electionTimeoutMs,
    Math.max(TIMEOUTS.chunkProbe.min * electionTimeoutMs, sending.timeoutMs),
  )
  if (state.nowMs - Math.max(sending.sentMs, sending.respondedMs) < timeoutMs) return
  sending.timeoutMs = 2 * timeoutMs
  sending.hasTimedOut = true
  sending.repeatedBelow = Math.max(sending.repeatedBelow, sending.offset)
  sendChunk(state, progress, sending, sending.offset, NOTHING)
}

export function handleStoredOffset(state: CoreState, progress: Progress, sending: SnapshotSending, nextOffset: number): void {
  // An offset past the end belongs to a different file.
  if (nextOffset > sending.meta.sizeBytes) return
  const { hasTimedOut, respondedMs, stored } = sending
  sending.hasTimedOut = false
  sending.respondedMs = state.nowMs
  if (nextOffset > stored) {
    // Karn's rule: after a timeout, the response may belong to a chunk or to the probe, so it gives no round-trip time.
    if (!hasTimedOut) sending.timeoutMs = 4 * (state.nowMs - respondedMs)
    return advance(state, progress, sending, nextOffset)
  }
  if (nextOffset === stored && nextOffset <= sending.repeatedBelow && !hasTimedOut) return
  // Going back to an earlier offset for every duplicate or delayed response would double the traffic. So resend at most once per heartbeat
  // interval. After a duplicate response, resend only if nothing was sent for a whole interval.
  const sinceMs = nextOffset === stored ? sending.sentMs : sending.rewoundMs
  sending.wanted = nextOffset
  recordLoss(state, progress)
  if (state.nowMs - sinceMs >= state.options.heartbeatIntervalMs) resendSnapshot(state, progress)
}

function advance(state: CoreState, progress: Progress, sending: SnapshotSending, nextOffset: number): void {
  const shareAt = (offset: number): number => Math.floor((PROGRESS_REPORTS * offset) / sending.meta.sizeBytes)
  const isWorthReporting = shareAt(nextOffset) > shareAt(sending.stored)
  sending.stored = nextOffset
  sending.advancedMs = state.nowMs
  sending.offset = Math.max(sending.offset, nextOffset)
  sending.wanted = null
  if (isWorthReporting) reportTransfer(state, progress, 'advanced')
  requestChunks(state, progress)
}
