import type { Clock } from './clock.js'

/** The method of a host's clock that keeps the async contexts of a store's callers apart. Portable code cannot do that itself. */
export const GUARD_STORE: unique symbol = Symbol('guard store')

export const guardedBy = <Store>(clock: Clock & { [GUARD_STORE]?(store: Store): Store }, store: Store): Store =>
  clock[GUARD_STORE]?.(store) ?? store
