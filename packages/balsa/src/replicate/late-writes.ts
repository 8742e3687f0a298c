import { BalsaError } from '@balsa/raft'

/** Late writes throw after this many, because a loop such as `while (list.length > 0) list.pop()` would never end if all were dropped. */
const MAX_DROPPED = 1_000_000

/**
 * Returns the handler for a command's writes after it has returned. It reports the first one instead of throwing, which would end the
 * process.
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
