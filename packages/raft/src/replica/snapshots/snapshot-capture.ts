/** Reads a state machine's snapshot. Call these functions only between two batches. */
import type { Clock } from '../../ports/clock.js'
import type { StateMachine } from '../../ports/state-machine.js'
import { isBytes, stopped } from '../calls/calls.js'
import { snapshotFailure } from '../apply/machine-failure.js'

/** The most bytes of one snapshot to read or send per event-loop iteration: a millisecond or two of encoding, checksums and writes. */
export const MAX_BYTES_PER_ITERATION = 1024 * 1024

/** Captures the state by requesting the first chunk now. A generator runs only on that request, and would otherwise see a later state. */
export function captureSnapshot<Result>(
  machine: StateMachine,
  isStopped: () => boolean,
  consume: (chunks: AsyncIterable<Uint8Array>) => Promise<Result>,
): Promise<Result> {
  const iterator = machine.snapshot()[Symbol.asyncIterator]()
  const first = iterator.next()
  // The consumer handles a failure later. Avoid an unhandled rejection until then.
  first.catch(() => undefined)
  let isExhausted = false
  async function* chunks(): AsyncGenerator<Uint8Array> {
    try {
      for (let result = await first; result.done !== true; result = await iterator.next()) {
        if (isStopped()) throw stopped()
        if (!isBytes(result.value)) throw new TypeError('a chunk of a snapshot must be a Uint8Array')
        yield result.value
      }
      isExhausted = true
    } catch (error) {
      throw isStopped() ? error : snapshotFailure(error)
    }
  }
  // Release the capture here, because the consumer may end without having read from it.
  const release = (): unknown => isExhausted || Promise.allSettled([iterator.return?.()])
  return consume(chunks()).finally(release)
}

/** Resolves to the size of a snapshot, without storing it. */
export async function measureSnapshot(machine: StateMachine, clock: Clock, isStopped: () => boolean): Promise<number> {
  const count = async (chunks: AsyncIterable<Uint8Array>): Promise<number> => {
    let bytes = 0
    let yieldedAt = 0
    for await (const { length } of chunks) {
      bytes += length
      if (bytes - yieldedAt < MAX_BYTES_PER_ITERATION) continue
      yieldedAt = bytes
      await new Promise<void>((resolve) => clock.defer(resolve))
    }
    return bytes
  }
  try {
    return captureSnapshot(machine, isStopped, count)
  } catch (error) {
    throw snapshotFailure(error)
  }
}

export async function* concatenated(...parts: (AsyncIterable<Uint8Array> | readonly Uint8Array[])[]): AsyncGenerator<Uint8Array> {
  for (const part of parts) yield* part
}
