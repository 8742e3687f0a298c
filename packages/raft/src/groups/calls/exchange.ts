/** The requests that a host has sent to the members of one group. Each ends with its response, or when that can no longer come. */
import { BalsaError, NumberMap } from '@balsa/util/internal'
import { asMemberId, type MemberId } from '../../base/types.js'
import { drawId } from '../../member/draw-id.js'
import type { Timer } from '../../ports/clock.js'
import { tryDecode } from '../../repair/messages.js'
import type { MessageId } from '../../replica/peers/duplicate-filter.js'
import { ParcelKind } from '../link-messages.js'
import { decodeResponses, encodeRequests, type Outcome, type Request, type SentRequest } from './call-messages.js'
import type { CallPorts } from './call-ports.js'
import type { CallServer } from './call-server.js'
import { Gathering } from './gathering.js'

/** A member, and the connection that leads to it. */
export interface Target {
  readonly member: MemberId
  readonly host: MemberId
  readonly hostName: string
}

/** What a host has once for all its groups. */
export interface SharedByExchanges {
  readonly server: CallServer
  nextMessageId(): MessageId
}

export interface Receiver {
  /** Called once, unless the request was forgotten. */
  onOutcome(outcome: Outcome, leads: boolean): void
}

interface Sent extends SentRequest {
  readonly target: Target
  readonly receiver: Receiver
  /** When the request or its response counts as lost. Infinity if it needs no message. */
  readonly lostAtMs: number
}

/** A message can be lost while its host stays connected. A response may be this late, and later by the time that its request takes. */
const LATE_MS = 3000
/** The slowest link that the time of a request allows for. */
const BYTES_PER_MS = 100
const CHECK_MS = 1000

/** The errors of requests that got no response. */
const lostErrors = new WeakSet<object>()

/** Whether a request has failed with this error, or its cause, because no response came. Its member's process may have hung or ended. */
export const wasUnanswered = (error: unknown): boolean =>
  error instanceof BalsaError && (lostErrors.has(error) || wasUnanswered(error.cause))

export class Exchange {
  /** The address of the responses. It is random, so that none that was meant for an earlier process arrives. */
  readonly id: MemberId
  /** The highest index that a member has said to have applied. */
  appliedIndex = 0
  readonly #ports: CallPorts
  readonly #shared: SharedByExchanges
  readonly #sent = new NumberMap<Sent>()
  readonly #unsent: Gathering<Sent>
  #bytes = 0
  #lastRef = 0
  #timer: Timer | null = null

  constructor(ports: CallPorts, shared: SharedByExchanges) {
    this.#ports = ports
    this.#shared = shared
    this.id = asMemberId(drawId(ports.random))
    this.#unsent = new Gathering(ports.clock, (requests) => this.#transmit(requests))
  }

  get isIdle(): boolean {
    return this.#sent.size === 0
  }

  /** The member gets `timeoutMs` for the request, from its arrival. Returns a number for `forget`. */
  send(target: Target, request: Request, timeoutMs: number, receiver: Receiver): number {
    const { clock } = this.#ports
    const ref = ++this.#lastRef
    this.#bytes += request.payload.length
    // Other requests need `appliedIndex`, which comes with a message.
    const isDirect = request.type === 'service' && target.hostName === this.#ports.name
    const lostAtMs = isDirect ? Infinity : clock.now() + timeoutMs + LATE_MS + this.#bytes / BYTES_PER_MS
    const sent = { ref, timeoutMs, request, target, receiver, lostAtMs }
    this.#sent.set(ref, sent)
    if (isDirect) this.#shared.server.serveOwn(target.member, sent, (outcome, leads) => this.#end(ref, outcome, leads))
    else this.#unsent.add(sent, request.payload.length)
    this.#timer ??= clock.setTimer(CHECK_MS, this.#check)
    return ref
  }

  /** Ignores the request's response. */
  forget(ref: number): void {
    this.#bytes -= this.#sent.get(ref)?.request.payload.length ?? 0
    this.#sent.delete(ref)
  }

  receive(message: Uint8Array): void {
    const decoded = tryDecode(decodeResponses, message)
    if (decoded === null) return
    this.appliedIndex = Math.max(this.appliedIndex, decoded.appliedIndex)
    for (const { ref, outcome } of decoded.responses) this.#end(ref, outcome, decoded.leads)
  }

  onHostLost(host: MemberId): void {
    this.#giveUp(({ target }) => target.host === host, 'the connection was lost')
  }

  close(): void {
    this.#giveUp(() => true, 'this host has stopped')
    this.#timer?.cancel()
  }

  #transmit(requests: readonly Sent[]): void {
    const { link } = this.#ports
    for (const [{ host, member }, own] of Map.groupBy(requests, ({ target }) => target)) {
      const message = encodeRequests(this.#shared.nextMessageId(), own)
      link.send(host, 'append', { to: member, from: this.id, kind: ParcelKind.requests, message })
    }
    link.flush()
  }

  #end(ref: number, outcome: Outcome, leads: boolean): void {
    const sent = this.#sent.get(ref)
    this.forget(ref)
    sent?.receiver.onOutcome(outcome, leads)
  }

  #giveUp(isLost: (sent: Sent) => boolean, reason: string): void {
    for (const ref of this.#sent.keys()) {
      const sent = this.#sent.get(ref)
      if (sent === undefined || !isLost(sent)) continue
      const error = new BalsaError('OUTCOME_UNKNOWN', `${reason}: the member on ${sent.target.hostName} may have run the call`)
      lostErrors.add(error)
      this.#end(ref, { type: 'failed', error }, false)
    }
  }

  readonly #check = (): void => {
    const { clock } = this.#ports
    const nowMs = clock.now()
    this.#giveUp(({ lostAtMs }) => lostAtMs <= nowMs, 'no response has come')
    this.#timer = this.isIdle ? null : clock.setTimer(CHECK_MS, this.#check)
  }
}
