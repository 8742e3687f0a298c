import { asError } from './violation.js'
import type { World } from './world.js'

/** For workloads: resolves after `ms` of virtual time. Does not advance the world. */
export function sleep({ scheduler }: World, ms: number): Promise<void> {
  return new Promise((resolve) => {
    scheduler.after(ms, null, () => {
      scheduler.unsettled = true
      resolve()
    })
  })
}

/** Advances the world until `condition` holds. Returns false if it does not within `ms`. */
export async function holdsWithin(world: World, ms: number, condition: () => boolean): Promise<boolean> {
  world.scheduler.unsettled = true
  await world.run(world.nowMs + ms, condition)
  return condition()
}

/** The state of a promise, readable synchronously. */
export class Tracked<Value> {
  state: 'pending' | 'fulfilled' | 'rejected' = 'pending'
  value: Value | null = null
  error: Error | null = null

  constructor(promise: Promise<Value>) {
    promise.then(
      (value) => {
        this.state = 'fulfilled'
        this.value = value
      },
      (error: unknown) => {
        this.state = 'rejected'
        this.error = asError(error)
      },
    )
  }

  /** Returns the error's message or the state, for violation messages. */
  describe(): string {
    return this.error?.message ?? this.state
  }
}

/** Advances the world until `promise` settles, for at most `ms`. */
export async function outcomeWithin<Value>(world: World, ms: number, promise: Promise<Value>): Promise<Tracked<Value>> {
  const tracked = new Tracked(promise)
  await holdsWithin(world, ms, () => tracked.state !== 'pending')
  return tracked
}
