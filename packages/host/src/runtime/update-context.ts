/** Tells a store which update's function has called `update`, also after an await, so that the two updates do not wait for each other. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { asUpdateFunction, runningUpdateFunction } from '@balsa/raft/internal'

const context = new AsyncLocalStorage<number>()

/** Wraps an update's function. Returns any other value as it is, so that the usual validation sees it. */
export function traced(updater: unknown): unknown {
  if (typeof updater !== 'function') return updater
  return (...args: unknown[]): unknown => context.run(runningUpdateFunction(), (): unknown => Reflect.apply(updater, undefined, args))
}

/** Calls `run` on behalf of the update function in whose async context it is, if any. */
export const withCallingFunction = <Value>(run: () => Value): Value => asUpdateFunction(context.getStore() ?? 0, run)
