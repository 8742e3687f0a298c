import { BalsaError } from '@balsa/raft'

/**
 * Rejects with the error, made anew where its stack names who awaits it. A refusal, or the end of a time limit, comes in a turn of its own
 * that knows nothing of the caller; a step of the promise that he awaits does. And several callers may have been given the same error.
 */
export async function atCaller(error: BalsaError): Promise<never> {
  // The engine knows who awaits this promise only when it is bound to theirs, a step later.
  await Promise.resolve()
  await Promise.resolve()
  // What is fatal is about this store, not about the call: where it was found matters.
  throw error.family === 'fatal' ? error : new BalsaError(error.code, error.message, error)
}
