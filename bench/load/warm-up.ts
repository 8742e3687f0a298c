/**
 * How many calls of a sequential load every side gets before it is measured. V8 optimizes code after a number of calls,
 * so a warm-up of fixed length would leave a slow machine, or the slower side, less warm.
 */
export const SEQUENTIAL_WARM_UP_CALLS = 10_000
