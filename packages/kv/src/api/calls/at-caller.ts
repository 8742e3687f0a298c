import { BalsaError } from '@balsa/raft'

/**
 * Rejects with a copy of the error whose async stack names the awaiting caller. A refusal or timeout is created in another task, whose
 * stack lacks the caller, and one error may be shared by several calls.
 */
export async function atCaller(error: BalsaError): Promise<never> {
  // V8 can trace the awaiting function only after this promise has been chained to the caller's, which takes extra microtasks.
  await Promise.resolve()
  await Promise.resolve()
  // A fatal error concerns the whole store, so it keeps the stack of the place that detected it.
  throw error.family === 'fatal' ? error : new BalsaError(error.code, error.message, error)
}
