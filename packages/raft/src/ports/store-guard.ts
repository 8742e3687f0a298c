import type { Clock } from './clock.js'

/** The method of a host's clock that keeps the async contexts of a store's callers apart. Portable code cannot do that itself. */
export const GUARD_STORE: unique symbol = Symbol('guard store')

export const guardedBy = <Store>(clock: Clock & { [GUARD_STORE]?(store: Store): Store }, store: Store): Store =>
  clock[GUARD_STORE]?.(store) ?? store

let isOwnCall = false

/** Whether Balsa makes the present call of a store, for a library or as a step of another call. The host traces only the application's. */
export const isInOwnCall = (): boolean => isOwnCall

/** Calls a store's method as one of Balsa's own calls. */
export function ownCall(store: object, method: unknown, args: readonly unknown[]): unknown {
  const before = isOwnCall
  isOwnCall = true
  try {
    return Reflect.apply(method as () => unknown, store, args)
  } finally {
    isOwnCall = before
  }
}

let updateFunction = 0

/** The id of the update whose function is making the present call, or 0. The host's guard carries it across the function's awaits. */
export const runningUpdateFunction = (): number => updateFunction

/** Calls `run` as a part of the function of this update. */
export function asUpdateFunction<Value>(id: number, run: () => Value): Value {
  const before = updateFunction
  updateFunction = id
  try {
    return run()
  } finally {
    updateFunction = before
  }
}
