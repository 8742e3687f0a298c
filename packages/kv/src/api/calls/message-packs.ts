/**
 * Adds a message to the put of the message before it, while that put waits in a batch (write-batcher.ts). The messages then share one call,
 * one revision and one outcome. The member's watches take the pack apart again.
 *
 * Ann, Bob and Cy publish on `chat` in one event-loop iteration. Ann's message goes out at once, Bob's waits in a batch, and Cy's joins
 * Bob's. If Di had made another call after Bob, Cy's message would be a put of its own, so that the order of calls holds.
 */
import { bytesEqual, packMessages } from '@balsa/machine/internal'
import type { CallOrder } from '../order/call-order.js'
import type { PutResult } from '../store-types.js'
import { atCaller } from './at-caller.js'
import type { Call } from './call.js'
import { toValue } from './selection.js'
import { MAX_PACK_BYTES, type Pack } from './write-batcher.js'
import type { WriteQueue } from './write-queue.js'

/** The limits of the store's calls. */
interface Room {
  has(bytes: number): boolean
  /** The bytes are given back with those of the put. */
  take(bytes: number): void
}

class MessagePack implements Pack {
  readonly call: Call
  readonly written: Promise<PutResult>
  readonly put: { readonly key: Uint8Array; value: Uint8Array }
  readonly messages: Uint8Array[]

  constructor(call: Call, put: MessagePack['put'], written: Promise<PutResult>) {
    this.call = call
    this.written = written
    this.put = put
    this.messages = [put.value]
  }

  seal(): void {
    this.put.value = packMessages(this.messages)
  }
}

export class MessagePacks {
  readonly #order: CallOrder
  readonly #writes: WriteQueue
  readonly #room: Room
  /** The latest message's put, if that was placed in a batch at once. So it has most of its time left while others can join it. */
  #latest: MessagePack | null = null

  constructor(order: CallOrder, writes: WriteQueue, room: Room) {
    this.#order = order
    this.#writes = writes
    this.#room = room
  }

  /** Publishes a message that has no deadline or signal of its own. `put` makes it a call of its own. */
  publish(key: Uint8Array, text: string, put: (key: Uint8Array, text: string) => Promise<PutResult>): Promise<PutResult> {
    const pack = this.#latest
    if (pack !== null && this.#join(pack, key, text)) return pack.written.catch(atCaller)
    const ticketId = this.#order.lastId + 1
    const written = put(key, text)
    const call = this.#writes.lastGathered
    this.#latest = call?.ticket?.id === ticketId && call.draft?.type === 'put' ? new MessagePack(call, call.draft, written) : null
    return written
  }

  finished(call: Call): void {
    if (this.#latest?.call === call) this.#latest = null
  }

  #join(pack: MessagePack, key: Uint8Array, text: string): boolean {
    const follows = pack.call.ticket?.id === this.#order.lastId && bytesEqual(pack.put.key, key)
    if (!follows || text.length > MAX_PACK_BYTES) return false
    const message = toValue(text)
    const bytes = key.length + message.length
    if (!this.#room.has(bytes) || !this.#writes.extend(pack.call, pack, bytes)) return false
    this.#room.take(bytes)
    pack.messages.push(message)
    return true
  }
}
