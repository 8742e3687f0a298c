// @ts-check
/**
 * How many calls each caller of a sequential load makes before it is measured, on every side. V8 optimizes code after a number of calls,
 * so a warm-up of fixed length would leave a slow machine, or the slower side, less warm.
 */
export const SEQUENTIAL_WARM_UP_CALLS = 10_000
