/**
 * What a thread says to its process without a message. A process that ends stops its threads wherever they are, and then waits for LMDB's
 * lock: for ever, if one of them holds it.
 *
 *     0   1 while the thread works
 *     1   1 when the process ends
 */
export const newTurn = (): Int32Array => new Int32Array(new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT))

/** More than a transaction takes. */
const LONGEST_MS = 30_000

/** Works unless the process ends: nobody waits for it then. */
export function inTurn(turn: Int32Array, work: () => void): void {
  const [works, ends] = [0, 1]
  Atomics.store(turn, works, 1)
  try {
    if (Atomics.load(turn, ends) === 0) work()
  } finally {
    Atomics.store(turn, works, 0)
    Atomics.notify(turn, works)
  }
}

/** For the end of the process: returns when the thread is at nothing, and will begin nothing. */
export function endTurn(turn: Int32Array): void {
  const [works, ends] = [0, 1]
  Atomics.store(turn, ends, 1)
  Atomics.wait(turn, works, 1, LONGEST_MS)
}
