import { asIndex } from '../base/types.js'
import { sendHeartbeat } from './leader.js'
import type { Progress } from './progress.js'
import { replicate } from './replication.js'
import { resendSnapshot } from './snapshot-chunks.js'
import type { CoreState } from './state.js'
import { TIMEOUTS } from './timers.js'

/** Retransmission (paper, section 5.1), for networks that drop single messages. Disabled unless `retryMs` is set. */

const MAX_RETRIES = 2

export function nextRetryMs(retryMs: number, retries: number, nowMs: number): number {
  return retryMs === 0 || retries >= MAX_RETRIES ? Infinity : nowMs + retryMs * 2 ** retries
}

/** Whether the peer has been silent for so long that its snapshot transfer no longer holds back compaction. */
export const isLongGone = ({ nowMs, options }: CoreState, { lastContactMs }: Progress): boolean =>
  nowMs - lastContactMs >= TIMEOUTS.longGone * options.electionTimeoutMs

/** Starts the retry timer unless it is running or has been used up. Called after sending a request to this peer. */
export function startRetryTimer(state: CoreState, progress: Progress): void {
  if (progress.retry.atMs === Infinity && progress.retry.count === 0)
    progress.retry.atMs = nextRetryMs(state.options.retryMs, 0, state.nowMs)
}

/** Called for each response. Records the contact, and restarts the retry timer if other requests are still in flight. */
export function recordResponse(state: CoreState, progress: Progress): void {
  const { sending, lastContactMs } = progress
  // A snapshot transfer's duration decides how long the leader keeps its log afterwards. Do not count the peer's downtime in it.
  if (sending !== null && isLongGone(state, progress)) sending.beganMs += state.nowMs - Math.max(lastContactMs, sending.beganMs)
  state.leadership?.timeout.recordGap(state.nowMs - lastContactMs, state.nowMs)
  progress.lastContactMs = state.nowMs
  if (state.lostPeers.size > 0) state.lostPeers.delete(progress.id)
  progress.retry.count = 0
  const open = progress.inflight.count > 0 || progress.probeSent || progress.sending !== null
  progress.retry.atMs = open ? nextRetryMs(state.options.retryMs, 0, state.nowMs) : Infinity
}

export function retransmit(state: CoreState, progress: Progress): void {
  progress.retry.atMs = nextRetryMs(state.options.retryMs, ++progress.retry.count, state.nowMs)
  if (progress.state === 'snapshot') {
    resendSnapshot(state, progress)
  } else if (progress.inflight.count > 0 || progress.probeSent) {
    // Resend from the first unacknowledged entry, one append at a time until the peer responds.
    progress.becomeProbe(progress.state === 'replicate' ? asIndex(progress.matchIndex + 1) : progress.nextIndex)
    replicate(state, progress, true)
  } else {
    sendHeartbeat(state, progress)
  }
}
