/**
 * Detects a disk that has stopped responding. Heartbeats cannot show that, because a member responds to them from memory.
 *
 * A stalled member reports the stall to its listeners and its leader. It refuses calls only once it has also fallen behind the
 * cluster. Until then it either still serves them from memory, or the whole cluster waits for disks and a retry would only add work.
 */
import { BalsaError } from '@balsa/util/internal'
import type { Clock, Timer } from '../../ports/clock.js'
import type { MemberId } from '../../base/types.js'
import type { ApplyLoop } from '../apply/apply-loop.js'
import type { ConsensusCore } from '../consensus-core.js'
import type { ForwardSender } from '../forwarding/forward-sender.js'
import type { ResolvedReplicaOptions } from '../options.js'
import type { PeerCalls } from '../peers/peer-calls.js'
import type { ReadTable } from '../reads/reads.js'
import type { SpeedMeter } from './speed-meter.js'
import { MILLISECONDS } from '../../core/timers.js'

/** The checks without progress that count as a stall. Checks are counted, not time, so that a process pause is not mistaken for one. */
const STALLED_AFTER_CHECKS = 4

/** The peer call that reports a stall. It is not a Raft message, because a member that cannot persist its term may not send one. */
const REPORT_METHOD = 'balsa.stalled'
const REPORT_VALID_MS = 3 * MILLISECONDS.stallCheck
const EMPTY = new Uint8Array(0)

/** Why a member makes no progress. */
export interface Stall {
  readonly reason: string
  /** The error for this member's forwarded proposals and linearizable reads. Null unless the cluster is advancing without it. */
  readonly refusal: BalsaError | null
}

export interface Monitored {
  readonly core: ConsensusCore
  readonly calls: PeerCalls
  readonly reads: ReadTable
  readonly meter: Pick<SpeedMeter, 'pendingWrite'>
  readonly applyLoop: Pick<ApplyLoop<unknown>, 'appliedIndex' | 'waitsForDisk'>
  readonly forwardSender: Pick<ForwardSender<unknown>, 'abandon'>
}

/** Counts the consecutive checks in which an activity was waiting at the same position. A null position means that it is not waiting. */
class StallCounter {
  #position: number | null = null
  #checks = 0

  check(position: number | null): void {
    this.#checks = position !== null && position === this.#position ? this.#checks + 1 : 0
    this.#position = position
  }

  isStalledAt(position: number | null): boolean {
    return position === this.#position && this.#checks >= STALLED_AFTER_CHECKS
  }
}

export class StallMonitor {
  readonly #member: Monitored
  readonly #clock: Clock
  readonly #options: ResolvedReplicaOptions
  readonly #log = new StallCounter()
  readonly #apply = new StallCounter()
  readonly #reportedAtMs = new Map<MemberId, number>()
  readonly #listeners = new Set<(stall: Stall | null) => void>()
  #current: Stall | null = null
  #earlierLeader: { readonly id: MemberId; readonly untilMs: number } | null = null
  /** The timer for the next check. It runs only while something is waiting for the disk. */
  #timer: Timer | null = null
  #stopped = false

  constructor(member: Monitored, clock: Clock, options: ResolvedReplicaOptions) {
    this.#member = member
    this.#clock = clock
    this.#options = options
    member.calls.handle(REPORT_METHOD, (_request, from) => {
      this.#reportedAtMs.set(from, clock.now())
      return EMPTY
    })
  }

  get current(): Stall | null {
    return this.#current
  }

  subscribe(listener: (stall: Stall | null) => void): Disposable {
    this.#listeners.add(listener)
    return { [Symbol.dispose]: () => void this.#listeners.delete(listener) }
  }

  /** Whether the peer has recently reported a stall. Only the leader receives such reports. */
  isPeerStalled(id: MemberId): boolean {
    return this.#clock.now() - (this.#reportedAtMs.get(id) ?? -Infinity) < REPORT_VALID_MS
  }

  /** A member that cannot persist a higher term can neither follow the leader nor depose it, so the cluster advances without it. */
  heardEarlierLeader(id: MemberId): void {
    this.#earlierLeader = { id, untilMs: this.#clock.now() + this.#options.core.electionTimeoutMs }
  }

  /** Called after each iteration of the driver. */
  update(): void {
    if (this.#current !== null && this.#reason() === null) this.#change(null)
    if (this.#timer !== null || this.#stopped || (this.#member.meter.pendingWrite ?? this.#applyPosition) === null) return
    this.#timer = this.#clock.setTimer(MILLISECONDS.stallCheck, this.#check)
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
  }

  get #leaderId(): MemberId | null {
    const earlier = this.#earlierLeader
    return this.#member.core.leaderId ?? (earlier !== null && this.#clock.now() < earlier.untilMs ? earlier.id : null)
  }

  get #applyPosition(): number | null {
    const { waitsForDisk, appliedIndex } = this.#member.applyLoop
    return waitsForDisk ? appliedIndex : null
  }

  readonly #check = (): void => {
    this.#timer = null
    this.#log.check(this.#member.meter.pendingWrite)
    this.#apply.check(this.#applyPosition)
    const reason = this.#reason()
    if (reason !== null) this.#stalled(reason)
    this.update()
  }

  #reason(): string | null {
    const isLogStalled = this.#log.isStalledAt(this.#member.meter.pendingWrite)
    if (!isLogStalled && !this.#apply.isStalledAt(this.#applyPosition)) return null
    // On a full disk, report a stall only once the member is behind. Until then it keeps serving reads (core/full-disk.ts).
    if (this.#options.core.disk?.isFull === true) return this.#isBehind() ? 'no space is left' : null
    const waiting = isLogStalled ? 'a write to the log' : 'applying the log'
    return `${waiting} has waited for more than ${(STALLED_AFTER_CHECKS * MILLISECONDS.stallCheck) / 1000} s`
  }

  #isBehind(): boolean {
    const { core, applyLoop } = this.#member
    if (this.#leaderId === null || core.leaderId === core.id) return false
    const nowMs = this.#clock.now()
    return nowMs - core.freshAsOfMs(applyLoop.appliedIndex, nowMs) > MILLISECONDS.stallLag + 3 * this.#options.core.heartbeatIntervalMs
  }

  #stalled(reason: string): void {
    const { calls, reads, forwardSender } = this.#member
    const leaderId = this.#leaderId
    const refusal = this.#isBehind() ? stalledError(reason) : null
    this.#change({ reason, refusal })
    // A lost report is repeated by the next check.
    if (leaderId !== null) calls.call(leaderId, REPORT_METHOD, EMPTY, { timeoutMs: MILLISECONDS.stallCheck }).catch(() => undefined)
    if (refusal === null) return
    reads.refuseLinearizable(refusal)
    // Keep `exactlyOnce` commands pending: their session lives in this process, so they cannot be retried safely on another member.
    if (!this.#options.exactlyOnce) forwardSender.abandon(refusal)
  }

  #change(stall: Stall | null): void {
    const hasChanged = (stall === null) !== (this.#current === null)
    this.#current = stall
    if (!hasChanged) return
    // Defer the calls, so that a listener that throws cannot stop the replica.
    for (const listener of this.#listeners) this.#clock.defer(() => listener(stall))
  }
}

const stalledError = (reason: string): BalsaError =>
  new BalsaError('UNAVAILABLE', `this member's disk is stalled: ${reason}`, { hint: 'Use another member, and check the disk of this one.' })
