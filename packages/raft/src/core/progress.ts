import { invariant } from '@balsa/util/internal'
import type { LogIndex, MemberId, SnapshotMeta } from '../base/types.js'
import { asIndex, ZERO_INDEX } from '../base/types.js'
import { AppendWindow } from './append-window.js'
import { CatchUp } from './catch-up.js'
import type { SnapshotTransferStatus } from './effects.js'
import type { Freshness, Health } from './messages.js'
import { Pacing } from './pacing.js'
import { RoundTrip } from './round-trip.js'
import type { CoreState } from './state.js'

export type PeerState = 'probe' | 'replicate' | 'snapshot'
/** A peer's place in the configuration. A witness is reported as such even before it votes. */
export type PeerRole = 'voter' | 'learner' | 'witness'

/** A snapshot transfer to one follower, through all its attempts: see snapshot-sending.ts. */
export interface SnapshotTransfer {
  phase: SnapshotTransferStatus['phase']
  /** The index of the state that is being sent. Until it is open, the lowest index that it may have. */
  index: LogIndex
  /** While waiting, the earliest time of the next opening. Afterwards, when that opening began. */
  atMs: number
  restarts: number
  /** Why it last started again. */
  reason: string | null
  /** Whether the last attempt failed because a copy of the state does not fit on the leader's disk. */
  lacksSpace: boolean
}

/** The sending of one open state. The bytes from `stored` to `offset` are in flight. */
export interface SnapshotSending {
  readonly meta: SnapshotMeta
  /** The next offset to read from storage. */
  offset: number
  /** The follower has acknowledged all bytes below this offset. */
  stored: number
  /** An earlier offset that the follower has requested, or null. */
  wanted: number | null
  /** When the last chunk was requested from storage or sent. */
  sentMs: number
  /** When `stored` last advanced. */
  advancedMs: number
  /** When the follower last responded to a chunk. */
  respondedMs: number
  /** Duplicate chunks or probes may be in flight up to this offset. */
  repeatedBelow: number
  /** The timeout before a probe, adapted to the link. */
  timeoutMs: number
  /** The timeout has expired, and no response has arrived since. */
  hasTimedOut: boolean
  /** When the transfer was last rewound. */
  rewoundMs: number
  /** When the transfer started, plus the follower's downtime since then. */
  beganMs: number
}

/** A follower's part in heartbeat rounds: see lease.ts and freshness.ts. */
interface ReadState {
  /** The highest round that the follower has confirmed. */
  confirmedRound: number
  /** Whether the follower was in the quorum that confirmed the last reads. */
  isPrompt: boolean
  /** The latest timestamp that the follower sent, for bounded stale reads. 0 if there is none. */
  stamp: number
  /** The latest freshness proof for one of the follower's timestamps. */
  fresh: Freshness | null
}

/** Whether entries and chunks reach a follower: see blocked-peers.ts. */
interface Delivery {
  /** A number that changes whenever the follower acknowledges an entry or a chunk. */
  position: number
  /** How long the follower has responded to heartbeats at this position, with messages in flight. */
  waitedMs: number
  /** The size of those messages, and of those at the previous position. */
  bytes: number
  previousBytes: number
  /** The size of the latest probe. */
  probeBytes: number
  isBlocked: boolean
}

/** The retransmission timer for one follower: see retry.ts. */
interface RetryState {
  /** When to resend unacknowledged requests, or Infinity. */
  atMs: number
  /** The retries since the follower's last response. */
  count: number
}

/**
 * The leader's view of one follower: the paper's nextIndex and matchIndex, and a replication state.
 *
 *  - probe: the leader does not know where the logs match, and sends one append at a time.
 *  - replicate: the leader assumes that the logs match up to nextIndex - 1, and pipelines appends within a window.
 *  - snapshot: the follower needs compacted entries, so the leader sends it a snapshot.
 *
 * Invariants: matchIndex < nextIndex, and matchIndex never decreases within a term.
 */
export class Progress {
  readonly id: MemberId
  state: PeerState = 'probe'
  /** The highest index known to be durable on the follower and to match the leader's log. */
  matchIndex: LogIndex = ZERO_INDEX
  nextIndex: LogIndex
  /**
   * Set when the follower leaves the configuration, so that a handler that still holds this object sends it no more entries. Otherwise
   * a removed witness could get the only copy of an entry. It would then refuse every candidate, although its vote is still needed.
   */
  isRemoved = false

  /** In the probe state: an append is in flight. The next waits for a response to it or to a heartbeat. */
  probeSent = false
  /** In the replicate state: the appends in flight. */
  readonly inflight: AppendWindow = new AppendWindow()
  /** In the snapshot state: the transfer. */
  snapshot: SnapshotTransfer | null = null
  /** While that transfer is sending or paused: its chunks. */
  sending: SnapshotSending | null = null
  /** The first of the entries that storage is reading for this follower. */
  loadingFrom: LogIndex | null = null

  /** When the follower last responded in this term. */
  lastContactMs: number
  /** The follower's latest report on itself. */
  health: Health = 'unknown'
  /** Whether a learner has yet to report that its state machine has caught up: see learner-state.ts. */
  isStateBehind = false

  readonly pacing: Pacing
  readonly retry: RetryState = { atMs: Infinity, count: 0 }
  readonly delivery: Delivery = { position: 0, waitedMs: 0, bytes: 0, previousBytes: 0, probeBytes: 0, isBlocked: false }
  readonly catchUp: CatchUp = new CatchUp()
  readonly roundTrip: RoundTrip = new RoundTrip()
  readonly reads: ReadState = { confirmedRound: 0, isPrompt: false, stamp: 0, fresh: null }

  constructor(id: MemberId, nextIndex: LogIndex, nowMs: number) {
    this.id = id
    this.nextIndex = nextIndex
    this.lastContactMs = nowMs
    this.pacing = new Pacing(nowMs)
  }

  becomeProbe(nextIndex: LogIndex): void {
    this.state = 'probe'
    this.nextIndex = asIndex(Math.max(nextIndex, this.matchIndex + 1))
    // Stop delaying its entries: other followers took its place in the quorum while it was unreachable, but it may be the fastest.
    this.pacing.isAwaited = true
    this.#reset()
  }

  becomeReplicate(): void {
    this.state = 'replicate'
    this.nextIndex = asIndex(this.matchIndex + 1)
    this.#reset()
  }

  becomeSnapshot(index: LogIndex, nowMs: number): SnapshotTransfer {
    this.state = 'snapshot'
    this.#reset()
    this.snapshot = { phase: 'waiting', index, atMs: nowMs, restarts: 0, reason: null, lacksSpace: false }
    return this.snapshot
  }

  startSending(meta: SnapshotMeta, nowMs: number): void {
    const times = { sentMs: nowMs, advancedMs: nowMs, respondedMs: nowMs, rewoundMs: -Infinity, beganMs: nowMs }
    this.sending = { meta, offset: 0, stored: 0, wanted: null, repeatedBelow: -1, timeoutMs: 0, hasTimedOut: false, ...times }
  }

  #reset(): void {
    this.probeSent = false
    this.loadingFrom = null
    this.snapshot = null
    this.sending = null
    this.inflight.clear()
  }

  /** Records a pipelined append with entries up to `lastIndex`. */
  sent(lastIndex: LogIndex, bytes: number): void {
    invariant(this.state === 'replicate' && lastIndex >= this.nextIndex, 'pipelined appends go forward', {
      lastIndex,
      next: this.nextIndex,
    })
    this.nextIndex = asIndex(lastIndex + 1)
    this.inflight.add(lastIndex, bytes)
  }

  /** Records that the follower's log is durable up to `index`. Returns whether matchIndex advanced. */
  acknowledged(index: LogIndex, commitIndex: LogIndex): boolean {
    this.inflight.acknowledged(index)
    if (index <= this.matchIndex) return false
    this.matchIndex = index
    this.pacing.acknowledged(index > commitIndex)
    this.catchUp.acknowledged(index, this.lastContactMs)
    this.nextIndex = asIndex(Math.max(this.nextIndex, index + 1))
    return true
  }

  /** Whether the follower can catch up with `lastIndex` within `limitMs`. */
  keepsUp(lastIndex: LogIndex, nowMs: number, limitMs: number): boolean {
    return this.matchIndex === lastIndex || (this.catchUp.rounds > 0 && !this.catchUp.isOverdue(limitMs, nowMs))
  }
}

/** How long a follower may take to respond or to catch up: one election timeout more than its distance requires. */
export const allowanceMs = ({ options }: CoreState, { roundTrip }: Progress): number => options.electionTimeoutMs + roundTrip.ms

export const isReachable = (state: CoreState, peer: Progress): boolean => state.nowMs - peer.lastContactMs < allowanceMs(state, peer)

/** The last index that the leader knows to be durable on a member. For a peer, this is the paper's `matchIndex`. */
export const syncedIndexOf = (state: CoreState, id: MemberId): LogIndex =>
  id === state.id ? state.log.stableIndex : (state.leadership?.progress.get(id)?.matchIndex ?? ZERO_INDEX)
