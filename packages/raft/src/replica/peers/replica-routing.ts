import { isBarrier } from '../forwarding/barrier.js'
import type { LogIndex, MemberId } from '../../base/types.js'
import type { ReplicaMessage } from '../../wire/replica-messages.js'
import type { ForwardReceiver } from '../forwarding/forward-receiver.js'
import type { ForwardSender } from '../forwarding/forward-sender.js'
import type { PeerCalls } from './peer-calls.js'

interface Recipients<Result> {
  readonly forwardSender: ForwardSender<Result>
  readonly forwardReceiver: ForwardReceiver<Result>
  readonly calls: PeerCalls
  readonly applyLoop: { readonly appliedIndex: LogIndex }
  schedule(): void
}

/** Delivers a peer's message that is not for the consensus core. */
export function routeReplicaMessage<Result>(to: Recipients<Result>, from: MemberId, message: ReplicaMessage): void {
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
