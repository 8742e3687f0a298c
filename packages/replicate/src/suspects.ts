/**
 * Keeps a call that hangs or crashes its runner (the member that executes it) from doing the same to the next runner. A call is *lost* if a
 * runner received it and did not respond. Usually the runner failed for another reason, so the call is retried, but with a precaution:
 *
 * - `limit`, if the call was lost once. The next runner interrupts the command if it does not return soon.
 * - `lookup`, if the call was lost twice or is *confirmed*. The next runner does not run it, and only returns a stored result, if any.
 *
 * A call is confirmed if a runner had to interrupt it, or named it as the likely cause while exiting. A loss no longer counts once that
 * runner's process responds again, as it was only slow or partitioned.
 *
 * A `lookup` call fails at its deadline, or once every process that lost it is known to have exited. Later calls may not overtake it, so a
 * confirmed call also fails once it has blocked them for MAX_HOLD_MS.
 *
 * A host chooses the precautions of its own calls (hosted/tenant-route.ts). Such a call fails as soon as a runner declines it.
 */
import { decodeValue, encodeValue } from '@balsa/node/internal'
import { BalsaError, type MemberId } from '@balsa/raft'
import { SEND_AT_ONCE, type SessionCommand } from '@balsa/raft/internal'
import { decodeCall, type EncodedCall } from './call-entry.js'
import type { MemberContext } from './member-context.js'

/** Peer call without arguments. Returns the member's uptime in ms. */
const UPTIME = 'balsa.replicate.uptime'
/** Peer call with `[session, sequence][]`. Reports that the sender is exiting because of these calls. */
const EXITING = 'balsa.replicate.exiting'
const CALL_TIMEOUT_MS = 500
/** How long a call may block later calls after a member has interrupted it, or has named it as the cause of its exit. */
const MAX_HOLD_MS = 3000

/** The time limit for timers, and for a call or query that may have hung or crashed another member. */
export const SUSPECT_LIMIT_MS = 1000

export type Precaution = 'limit' | 'lookup'

/** One message that carried calls to a runner, the member that executes them. */
export interface Delivery {
  readonly member: MemberId
  /** Identifies the connection that carried the message. */
  readonly connection: string
  readonly sentMs: number
  /** What is known about the process that received the message. */
  process: 'unknown' | 'responded' | 'ended'
}

interface Suspect {
  losses: Delivery[]
  /** Whether a member had to interrupt the call, or named it as the likely cause while exiting. */
  isConfirmed: boolean
  /** When a member first declined to run the call. MAX_HOLD_MS counts from then. */
  withheldAtMs?: number
}

export const notRunAgain = (call: EncodedCall, runner: string): string =>
  `command "${decodeCall(call)[1]}" may have hung or ended ${runner}, so it is not run again`

export class Suspects {
  readonly #context: MemberContext
  /** The suspected calls, by sequence number. */
  readonly #calls = new Map<number, Suspect>()
  readonly #disconnects = new Map<MemberId, number>()
  readonly #probing = new Set<MemberId>()
  #session = 0
  #lastSequence = 0

  /** `ban` gets the calls of other sessions that have made a member exit. */
  constructor(context: MemberContext, ban: (call: Pick<SessionCommand, 'session' | 'sequence'>) => void) {
    const { replica, ports } = context
    const startMs = ports.clock.now()
    this.#context = context
    replica.on('peer', ({ id, up }) => up || this.#disconnects.set(id, (this.#disconnects.get(id) ?? 0) + 1))
    replica.handlePeerCalls(UPTIME, () => encodeValue(ports.clock.now() - startMs))
    replica.handlePeerCalls(EXITING, (request, member) => {
      for (const [session, sequence] of decodeValue(request) as [number, number][]) {
        if (session !== this.#session) {
          ban({ session, sequence })
          continue
        }
        this.lost(sequence, { ...this.deliveryTo(member), process: 'ended' })
        this.confirm(sequence)
      }
      return encodeValue(null)
    })
  }

  deliveryTo(member: MemberId): Delivery {
    const connection = `${member}/${this.#disconnects.get(member) ?? 0}`
    return { member, connection, sentMs: this.#context.ports.clock.now(), process: 'unknown' }
  }

  lost(sequence: number, delivery: Delivery): void {
    const suspect = this.#calls.get(sequence) ?? { losses: [], isConfirmed: false }
    this.#calls.set(sequence, suspect)
    if (!suspect.losses.includes(delivery)) suspect.losses.push(delivery)
  }

  confirm(sequence: number): void {
    const suspect = this.#calls.get(sequence)
    if (suspect !== undefined) suspect.isConfirmed = true
  }

  /** Returns the precaution for the next attempt of this call, if it needs one. */
  precautionFor({ session, sequence, floor }: SessionCommand): Precaution | undefined {
    this.#session = session
    this.#lastSequence = Math.max(this.#lastSequence, sequence)
    if (this.#calls.size === 0) return undefined
    for (const oldest of this.#calls.keys()) {
      if (oldest >= floor) break
      this.#calls.delete(oldest)
    }
    const suspect = this.#calls.get(sequence)
    if (suspect === undefined) return undefined
    suspect.losses = suspect.losses.filter(({ process }) => process !== 'responded')
    const connections = new Set(suspect.losses.map(({ connection }) => connection)).size
    if (connections > 0) return suspect.isConfirmed || connections > 1 ? 'lookup' : 'limit'
    this.#calls.delete(sequence)
    return undefined
  }

  /** Returns the error for a suspected call that was not run again: NO_LEADER if the caller should retry, ABORTED if it should give up. */
  refusal(call: SessionCommand): BalsaError {
    const { sequence } = call
    const { members } = this.#context.replica.status().configuration
    const suspect = this.#calls.get(sequence)
    const losses = suspect?.losses ?? []
    const nowMs = this.#context.ports.clock.now()
    const heldMs = suspect === undefined ? 0 : nowMs - (suspect.withheldAtMs ??= nowMs)
    const blocksLaterCalls = suspect?.isConfirmed === true && sequence < this.#lastSequence && heldMs >= MAX_HOLD_MS
    const ended = new Set(losses.filter(({ process }) => process === 'ended').map(({ connection }) => connection))
    const open = losses.filter(({ connection }) => !ended.has(connection))
    for (const { member } of open) void this.#probe(member)
    const names = members.filter(({ id }) => losses.some(({ member }) => member === id)).map(({ name }) => name)
    const message = notRunAgain(call, `member ${names.join(' and ')}`)
    return new BalsaError(blocksLaterCalls || (open.length === 0 && ended.size > 0) ? 'ABORTED' : 'NO_LEADER', message)
  }

  /** Tells the other members that these calls may be making this process exit. It sends synchronously, before the exit. */
  reportExit(requests: readonly { readonly call: SessionCommand }[]): void {
    const { replica } = this.#context
    if (requests.length === 0) return
    const calls = encodeValue(requests.map(({ call }) => [call.session, call.sequence]))
    for (const { id } of replica.status().configuration.members) replica.callPeer(id, EXITING, calls, SEND_AT_ONCE).catch(() => undefined)
  }

  async #probe(member: MemberId): Promise<void> {
    const { replica, ports } = this.#context
    if (this.#probing.has(member)) return
    this.#probing.add(member)
    const sentMs = ports.clock.now()
    const response = await replica.callPeer(member, UPTIME, encodeValue(null), { timeoutMs: CALL_TIMEOUT_MS }).catch(() => null)
    this.#probing.delete(member)
    if (response === null) return
    const startedMs = sentMs - (decodeValue(response) as number)
    for (const loss of [...this.#calls.values()].flatMap(({ losses }) => losses)) {
      if (loss.member !== member || loss.process !== 'unknown' || loss.sentMs > sentMs) continue
      loss.process = startedMs <= loss.sentMs ? 'responded' : 'ended'
    }
  }
}
