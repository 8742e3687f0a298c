import { BalsaError } from '@balsa/raft'

/**
 * Rejects with a copy of the error whose async stack names the awaiting caller. A refusal or timeout is created in another task, whose
 * stack lacks the caller, and one error may be shared by several calls.
 */
export async function atCaller(error: BalsaError): Promise<never> {
  // Wait two microtasks, until this promise is chained to the caller's. Only then can V8 put the awaiting function in the stack.
  await Promise.resolve()
  await Promise.resolve()
  // A fatal error concerns the whole store, so it keeps the stack of the place that detected it.
  throw error.family === 'fatal' ? error : new BalsaError(error.code, error.message, error)
}
