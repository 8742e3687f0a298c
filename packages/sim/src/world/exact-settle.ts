import type { Settle } from './world.js'

interface NodeGlobals {
  readonly process?: { readonly nextTick?: (callback: () => void) => void }
}

const READY = Promise.resolve()

/**
 * Returns a `Settle` that waits for promise chains of any length, or undefined if the host has no `process.nextTick`. When a promise
 * callback calls `nextTick`, Node.js first empties the microtask queue. That costs less than an event-loop iteration.
 */
export function exactSettle(globals: NodeGlobals): Settle | undefined {
  const nextTick = globals.process?.nextTick
  if (nextTick === undefined) return undefined
  // A world passes the same callback after every event, so the closure is reused.
  let newest = (): void => undefined
  let arm = newest
  return (then) => {
    if (then !== newest) {
      newest = then
      arm = () => nextTick(then)
    }
    void READY.then(arm)
  }
}
