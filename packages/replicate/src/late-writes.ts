import { BalsaError } from '@balsa/raft'

/** How many late writes are dropped before they throw. Otherwise a loop like `while (list.length > 0) list.pop()` would never end. */
const MAX_DROPPED = 1_000_000

/**
 * Returns the handler for writes that a command makes after it has returned. It reports the first write instead of throwing, because an
 * uncaught error would end the process.
 */
export function lateWriteHandler(name: string, report: (error: BalsaError) => void): () => void {
  let count = 0
  return () => {
    if (++count > 1 && count <= MAX_DROPPED) return
    const error = new BalsaError('INVALID', `command "${name}" changed the state after it had returned, and the change is lost`, {
      hint: 'A command must be synchronous. Do asynchronous work before calling it, and pass the outcome as an argument.',
    })
    if (count > 1) throw error
    report(error)
  }
}
