import { BalsaError } from '@balsa/raft'

/** The default limit on the keys and values of a store's pending calls. */
export const DEFAULT_MAX_CALL_BYTES: number = 64 * 1024 * 1024

/** Formatting a stack takes about as long as encoding a value of this size. */
const LARGE_CALL_BYTES = 4096

/** Returns the error for a call of `bytes` that exceeds the limits on pending calls. */
export function overloaded(bytes: number, calls: number, pendingBytes: number): BalsaError {
  const error = new BalsaError('OVERLOADED', `${calls} calls with ${pendingBytes} bytes are waiting already`, {
    hint: 'Await earlier calls before making more.',
  })
  // Until its stack is first read, an error keeps the functions on it alive, and with their closures the refused value.
  // oxlint-disable-next-line typescript/no-meaningless-void-operator -- the getter has an effect.
  if (bytes >= LARGE_CALL_BYTES) void error.stack
  return error
}
