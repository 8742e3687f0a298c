import { hasTimedOut, type Line, type PendingCall } from '@balsa/raft/internal'
import { invariant } from '@balsa/util/internal'
import type { ChainLink } from '../calls/chain-link.js'
import type { Draft } from '../calls/draft.js'
import { type Footprint, type Span, writeFootprint } from './footprint.js'

/** A `write` is one command. An `update` reads first, and may need several attempts. */
export type CallKind = 'read' | 'write' | 'update' | 'watch'

/** A call's footprint, or what it follows from. */
export type Keys = Footprint | Draft | (() => Footprint)

type Phase = 'ready' | 'blocked' | 'early' | 'sent' | 'left'

/** The phases of a ticket, each with those that can follow it. */
const NEXT_PHASES: Readonly<Record<Phase, readonly Phase[]>> = {
  /** The call waits for no other. */
  ready: ['blocked', 'early', 'sent', 'left'],
  /** The call waits for its blocker. A round can still take a blocked update along. */
  blocked: ['ready'],
  /** A plain write is in flight, but the cluster may skip it. */
  early: ['ready', 'left'],
  /** A plain write is in flight, and will not wait again. */
  sent: ['left'],
  /** The call has ended, or an update has given up its place. */
  left: [],
}

/** The command of a write that has had to wait, and its size. */
interface HeldWrite {
  readonly draft: Draft
  readonly bytes: number
}

/** A call's position in a `CallOrder`, from the call until its outcome. Only that order changes its phase. */
export class Ticket {
  readonly id: number
  readonly kind: CallKind
  /** Numbers the synchronous run of code that made a write. Only writes that have had to wait are told apart by it. */
  readonly run: number
  #phase: Phase = 'ready'
  #footprint: Keys
  #blocker: Ticket | null = null
  #blocked: Set<Ticket> | null = null
  #line: Line<PendingCall> | null = null
  #waiter: { readonly call: PendingCall; readonly onTurn: () => void; readonly held: HeldWrite | null } | null = null
  #begunMs: number | null = null
  #leases: readonly bigint[] | null = null
  #link: ChainLink | null = null
  #listeners: (() => void)[] | null = null

  constructor(id: number, kind: CallKind, footprint: Keys, run = 0) {
    this.id = id
    this.run = run
    this.kind = kind
    this.#footprint = footprint
  }

  get phase(): Phase {
    return this.#phase
  }

  get hasLeft(): boolean {
    return this.#phase === 'left'
  }

  /** Computed on first use: most writes end before any other call asks for their keys. */
  get footprint(): Footprint {
    if (typeof this.#footprint === 'function') this.#footprint = this.#footprint()
    else if ('type' in this.#footprint) this.#footprint = writeFootprint(this.#footprint)
    return this.#footprint
  }

  /** An earlier call that this one waits for, or null once its turn has come. */
  get blocker(): Ticket | null {
    return this.#blocker
  }

  /** The tickets whose blocker this one is. */
  get blocked(): ReadonlySet<Ticket> | null {
    return this.#blocked
  }

  /** The queue of the calls that run one after another on a key. Under overload it refuses those that can no longer finish in time. */
  get line(): Line<PendingCall> | null {
    return this.#line
  }

  get call(): PendingCall | null {
    return this.#waiter?.call ?? null
  }

  get held(): HeldWrite | null {
    return this.#waiter?.held ?? null
  }

  /** When the call reached the front of its queue, or null. */
  get begunMs(): number | null {
    return this.#begunMs
  }

  /** For an update: the leases that its keys had when it last read them. */
  get leases(): readonly bigint[] | null {
    return this.#leases
  }

  /** The call's write while it is in flight, if the call may have to repeat it. */
  get link(): ChainLink | null {
    return this.#link
  }

  /** Whether a later write can be sent that depends on `link`. */
  get isLinkable(): boolean {
    return this.#link !== null && this.#link.holds !== false
  }

  get hasListeners(): boolean {
    return this.#listeners !== null
  }

  block(blocker: Ticket): void {
    invariant(blocker.id < this.id, 'a call waits only for an earlier call')
    invariant(blocker.kind !== 'read' && !blocker.hasLeft, 'no call waits for a read, or for a call that has ended')
    this.#enter('blocked')
    this.#blocker = blocker
    blocker.#blocked ??= new Set()
    blocker.#blocked.add(this)
  }

  unblock(): void {
    invariant(this.#blocker !== null, 'only a blocked call is unblocked')
    this.#enter('ready')
    this.#blocker.#blocked?.delete(this)
    this.#blocker = null
  }

  send(): void {
    invariant(this.kind === 'write', 'only a plain write is sent for good')
    this.#enter('sent')
  }

  /** Records the write of an update, or a plain write that is sent early. */
  sendWith(link: ChainLink): void {
    invariant(link.kind === this.kind && this.#link === null, 'a call has one write in flight')
    if (this.kind === 'write') this.#enter('early')
    this.#link = link
  }

  /** Records that an update's write has ended, or that the cluster has skipped a plain write. */
  unlink(): void {
    if (this.kind === 'write') this.#enter('ready')
    this.#link = null
  }

  leave(): void {
    this.#enter('left')
  }

  foundLeases(leases: readonly bigint[]): void {
    invariant(this.kind === 'update', 'only an update reads its keys')
    this.#leases = leases
  }

  foundLeaseKeys(leaseKeys: readonly Span[]): void {
    invariant(this.footprint.revokes !== undefined && this.#phase === 'blocked', 'only a revocation that waits asks for its keys')
    this.#footprint = { ...this.footprint, leaseKeys }
  }

  /** Lets `call` wait with this ticket. `onTurn` is called when the last blocker has gone. */
  wait(call: PendingCall, onTurn: () => void, held: HeldWrite | null = null): void {
    invariant(this.#phase === 'blocked' || this.#phase === 'ready', 'a call waits before it is sent')
    this.#waiter = { call, onTurn, held }
    this.#line?.add(call, null)
  }

  announceTurn(): void {
    invariant(this.#phase === 'ready', 'a call has its turn when it waits for no other')
    this.#waiter?.onTurn()
  }

  /** Calls `listener` once, when the call sends its write or ends. */
  onProgress(listener: () => void): void {
    invariant(!this.hasLeft, 'a call that has ended makes no progress')
    this.#listeners ??= []
    this.#listeners.push(listener)
  }

  takeListeners(): readonly (() => void)[] | null {
    const listeners = this.#listeners
    this.#listeners = null
    return listeners
  }

  joinLineOf(ahead: Ticket, newLine: () => Line<PendingCall>): void {
    ahead.#line ??= newLine()
    this.#line = ahead.#line
  }

  /** Records that the call began `spentMs` ago, unless it has begun. Returns false if its queue refuses it for lack of time. */
  begin(nowMs: number, spentMs = 0): boolean {
    const { line, call } = this
    if (this.#begunMs !== null) return true
    if (line !== null && call !== null) {
      if (!line.admits(call, spentMs)) return false
      line.remove(call)
    }
    this.#begunMs = nowMs - spentMs
    return true
  }

  /** Lets an update begin again in its next round. */
  resetTurn(): void {
    this.#begunMs = null
  }

  /** Removes the call from its queue, which learns how long it took. */
  leaveLine(nowMs: number): void {
    const { line, call, begunMs } = this
    if (line === null || call === null) return
    line.remove(call)
    if (begunMs !== null) line.turnEnded({ begunMs, deadlineMs: call.deadlineMs }, !hasTimedOut(call, nowMs))
  }

  #enter(phase: Phase): void {
    if (!NEXT_PHASES[this.#phase].includes(phase)) invariant(false, 'a ticket follows its phases', { from: this.#phase, to: phase })
    this.#phase = phase
  }
}
