/** Bytes that one connection may send or receive in one time slice. Hundreds of clients may be catching up at once. */
export const TURN_BYTES = 64 * 1024
/** The cost of polling one watch, expressed in bytes that could have been sent instead. */
export const PULL_BYTES = 256
