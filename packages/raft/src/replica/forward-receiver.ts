import { BalsaError, messageOf } from '../errors.js'
import { ForwardInbox, type InboundCommand } from '../forwarding/inbox.js'
import { formatId, type MemberId, type Term } from '../types.js'
import { encodeReplicaMessage, type Forward, REPLICA_MESSAGE_VERSION } from '../wire/replica-messages.js'
import type { ForwardingParts } from './forward-sender.js'
import { overloaded } from './proposals.js'

type Release = (() => void) | undefined

/**
 * Decides on the leader whether a forwarded command enters the log: return to admit it, return a promise to delay it, throw a `BalsaError`
 * of the `refused` family to refuse it. A returned function is called once, when the leader has applied the command or given it up.
 */
export type ForwardAdmission = (command: Uint8Array, from: MemberId) => Release | Promise<Release>

const MAX_DELAYED_BYTES = 64 * 1024 * 1024

/** Connects the leader's inbox to admission, the proposal queue and the transport. */
export class ForwardReceiver<Result> {
  readonly #parts: ForwardingParts<Result>
  /** For the last term that this process led. It outlives the leadership, so that late commands get exact answers. */
  #inbox: ForwardInbox | null = null
  #admission: ForwardAdmission | null = null
  #delayed = 0
  #delayedBytes = 0
  #closing = false

  constructor(parts: ForwardingParts<Result>) {
    this.#parts = parts
  }

  setAdmission(admission: ForwardAdmission): Disposable {
    if (this.#admission !== null) throw new BalsaError('INVALID', 'admitForwarded: a hook is already set; dispose of it first')
    this.#admission = admission
    return {
      [Symbol.dispose]: () => {
        if (this.#admission === admission) this.#admission = null
      },
    }
  }

  lead(term: Term): void {
    this.#inbox = new ForwardInbox(term)
  }

  /** Refuses new commands from now on. */
  close(): void {
    this.#closing = true
  }

  receive(from: MemberId, message: Forward): void {
    const inbox = this.#inbox
    if (inbox === null) return
    // A non-member gets no entries, so it would never learn the result.
    const isMember = this.#parts.core.configuration.members.some(({ id }) => id === from)
    for (const command of inbox.receive(from, message)) {
      if (isMember) this.#admit(inbox, command)
      else inbox.decide(command, new BalsaError('UNAVAILABLE', `cannot forward: ${formatId(from)} is not a member of the cluster`))
    }
  }

  /** Responses share the lane of the entries and precede them, so on an ordered transport the apply never overtakes them. */
  flush(): void {
    if (this.#inbox?.hasResponses !== true) return
    for (const { to, response } of this.#inbox.takeResponses()) {
      this.#parts.transport.send(to, 'append', encodeReplicaMessage(response), REPLICA_MESSAGE_VERSION)
    }
  }

  #admit(inbox: ForwardInbox, command: InboundCommand): void {
    const { core, proposals } = this.#parts
    const refusal =
      this.#delayedBytes >= MAX_DELAYED_BYTES
        ? overloaded(`${this.#delayedBytes} bytes of forwarded commands are waiting for admission`)
        : proposals.refusal(command.payload, null, this.#delayed)
    if (refusal !== null) return inbox.decide(command, refusal)
    let verdict: ReturnType<ForwardAdmission>
    try {
      verdict = core.role === 'leader' ? this.#admission?.(command.payload, command.stream.origin) : undefined
    } catch (error) {
      return inbox.decide(command, asRefusal(error))
    }
    if (typeof verdict === 'object' && verdict !== null) void this.#delay(inbox, command, verdict)
    else this.#propose(inbox, command, verdict)
  }

  async #delay(inbox: ForwardInbox, command: InboundCommand, verdict: Promise<Release>): Promise<void> {
    this.#delayed++
    this.#delayedBytes += command.payload.length
    try {
      this.#propose(inbox, command, await verdict)
    } catch (error) {
      inbox.decide(command, asRefusal(error))
    }
    this.#delayed--
    this.#delayedBytes -= command.payload.length
    this.#parts.schedule()
  }

  #propose(inbox: ForwardInbox, command: InboundCommand, release: Release): void {
    // Outside the driver's turn, so that the service can neither break nor re-enter it.
    const ended = typeof release === 'function' ? () => void Promise.resolve().then(release) : null
    if (this.#closing) {
      inbox.decide(command, new BalsaError('NO_LEADER', 'the leader is shutting down', { hint: 'Retry when a new leader is elected.' }))
      ended?.()
      return
    }
    const { origin } = command.stream
    this.#parts.proposals.addForwarded(command.payload, {
      origin,
      term: inbox.term,
      decided: (outcome) => inbox.decide(command, outcome),
      ended,
    })
  }
}

const asRefusal = (error: unknown): BalsaError =>
  error instanceof BalsaError && error.family === 'refused'
    ? error
    : new BalsaError('UNAVAILABLE', `the leader could not admit the forwarded command: ${messageOf(error)}`)
