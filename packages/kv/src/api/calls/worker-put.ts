/** The mark of a put that a full store accepts from a queue's worker. It is a symbol, so that it is no option that users can pass. */
import type { Operation } from '../store-types.js'

const QUEUE_BYTES: unique symbol = Symbol('queue bytes')

type Marked = Operation & { readonly [QUEUE_BYTES]?: number }

/** `queueBytes` is the length of the queue's prefix in the put's key. */
export function asWorkerPut(put: Operation & { readonly type: 'put' }, queueBytes: number): Operation {
  const marked: Marked = { ...put, [QUEUE_BYTES]: queueBytes }
  return marked
}

export const queueBytesOf = (operation: Operation): number | undefined => (operation as Marked)[QUEUE_BYTES]
