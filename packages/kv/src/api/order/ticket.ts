import type { Line, PendingCall } from '@balsa/raft/internal'
import type { ChainLink } from '../calls/chain-link.js'
import type { Draft } from '../calls/draft.js'
import type { Footprint } from './footprint.js'

/** A `write` is one command. An `update` reads first, and may need several attempts. */
export type CallKind = 'read' | 'write' | 'update' | 'watch'

/** A call's position in a `CallOrder`, from the call until its outcome. */
export class Ticket {
  readonly id: number
  readonly kind: CallKind
  /** An earlier call that this one waits for, or null once its turn has come. */
  blocker: Ticket | null = null
  /** The tickets whose blocker this one is. */
  blocked: Set<Ticket> | null = null
  /** Calls that take turns on a key share a line, which keeps them productive under overload. */
  line: Line<PendingCall> | null = null
  call: PendingCall | null = null
  onTurn: (() => void) | null = null
  /** When the call's turn in its line began, or null. */
  begunMs: number | null = null
  /** For an update: the leases that its keys had when it last read them. */
  leases: readonly bigint[] | null = null
  /** For a write that has had to wait: its command, and the size of that. */
  held: { readonly draft: Draft; readonly bytes: number } | null = null
  /** The call's write while it is in flight, if the call may have to repeat it. */
  link: ChainLink | null = null
  /** Called once, when the call sends its write or ends. */
  onProgress: (() => void)[] | null = null
  hasLeft = false
  #footprint: Footprint | (() => Footprint)

  constructor(id: number, kind: CallKind, footprint: () => Footprint) {
    this.id = id
    this.kind = kind
    this.#footprint = footprint
  }

  /** Computed on first use: most writes end before any other call asks for their keys. */
  get footprint(): Footprint {
    if (typeof this.#footprint === 'function') this.#footprint = this.#footprint()
    return this.#footprint
  }

  /** Whether a later write can be sent that depends on `link`. */
  get isLinkable(): boolean {
    return this.link !== null && this.link.holds !== false
  }

  /** Lets `call` wait with this ticket. `onTurn` is called when the last blocker has gone. */
  wait(call: PendingCall, onTurn: () => void): void {
    this.call = call
    this.onTurn = onTurn
    this.line?.add(call, null)
  }

  /** Begins the call's turn, unless it has begun. `spentMs` of it have passed. Returns false if its line has refused the call instead. */
  begin(nowMs: number, spentMs = 0): boolean {
    const { line, call } = this
    if (this.begunMs !== null) return true
    if (line !== null && call !== null) {
      if (!line.admits(call, spentMs)) return false
      line.remove(call)
    }
    this.begunMs = nowMs - spentMs
    return true
  }
}
