import { BalsaError } from '@balsa/util/internal'
import { isBarrier } from '../forwarding/barrier.js'
import type { LogIndex, MemberId } from '../../base/types.js'
import type { Message } from '../../core/messages.js'
import { decodeMessage } from '../../wire/message-codec.js'
import { decodeReplicaMessage, isReplicaMessage, type ReplicaMessage } from '../../wire/replica-messages.js'
import type { ForwardReceiver } from '../forwarding/forward-receiver.js'
import type { ForwardSender } from '../forwarding/forward-sender.js'
import type { PeerCalls } from './peer-calls.js'

interface Recipients {
  readonly core: { readonly id: MemberId }
  readonly forwardSender: Pick<ForwardSender<unknown>, 'acknowledge' | 'barrierReturned'>
  readonly forwardReceiver: Pick<ForwardReceiver<unknown>, 'receive' | 'returnBarrier'>
  readonly calls: Pick<PeerCalls, 'receive'>
  readonly applyLoop: { readonly appliedIndex: LogIndex }
  /** Takes a message for the consensus core. */
  received(message: Message): void
  failed(error: unknown): void
  schedule(): void
}

export class MessageRouter {
  /** The number of peer messages that were malformed or misaddressed. Raft tolerates their loss. */
  dropped = 0
  readonly #to: Recipients

  constructor(to: Recipients) {
    this.#to = to
  }

  receive(from: MemberId, bytes: Uint8Array): void {
    try {
      if (isReplicaMessage(bytes)) return routeReplicaMessage(this.#to, from, decodeReplicaMessage(bytes))
      const message = decodeMessage(bytes)
      if (message.from === from && message.to === this.#to.core.id) this.#to.received(message)
      else this.dropped++
    } catch (error) {
      if (error instanceof BalsaError && error.family === 'refused') this.dropped++
      else this.#to.failed(error)
    }
  }
}

/** Delivers a peer's message that is not for the consensus core. */
function routeReplicaMessage(to: Recipients, from: MemberId, message: ReplicaMessage): void {
  switch (message.type) {
    case 'forward':
      to.forwardReceiver.receive(from, message)
      return to.schedule()
    case 'forwardResponse':
      to.forwardSender.acknowledge(from, message, to.applyLoop.appliedIndex)
      return to.schedule()
    case 'call':
      return isBarrier(message) ? to.forwardReceiver.returnBarrier(from, message) : to.calls.receive(from, message)
    case 'callResponse':
      if (!to.forwardSender.barrierReturned(message)) to.calls.receive(from, message)
  }
}
