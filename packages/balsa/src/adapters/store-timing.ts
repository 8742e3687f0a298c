/** How a store measures time. */
export interface StoreTiming {
  /** The deadline of a call that names none. */
  readonly deadlineMs: number
  /** A monotonic clock in ms that keeps pace with the expiry of keys. */
  now(): number
}

const TIMING = Symbol.for('balsa.timing')
const UNKNOWN: StoreTiming = { deadlineMs: Number.POSITIVE_INFINITY, now: () => performance.now() }

/** A store that does not state its timing applies its deadline only once a call has reached it. */
export const timingOf = (view: object): StoreTiming => (view as { [TIMING]?: StoreTiming })[TIMING] ?? UNKNOWN
