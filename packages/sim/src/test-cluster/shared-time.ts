import type { World } from '../world/world.js'

interface Waiter {
  readonly endMs: number
  readonly done: () => boolean
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}

/** Advances one world for concurrent callers. If each had its own loop, one could run past the moment that another waits for. */
export class SharedTime {
  readonly #world: Pick<World, 'run' | 'scheduler'>
  readonly #waiters = new Set<Waiter>()

  constructor(world: Pick<World, 'run' | 'scheduler'>) {
    this.#world = world
  }

  /** Resolves at `endMs`, or after the first event that makes `done` true. */
  run(endMs: number, done = () => false): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.#waiters.add({ endMs, done, resolve, reject }).size === 1) void this.#drive()
    })
  }

  async #drive(): Promise<void> {
    const { scheduler } = this.#world
    try {
      while (this.#waiters.size > 0) {
        const waiters = [...this.#waiters]
        let finished: Waiter | undefined
        // Lets the callers that were just resolved act before time moves again.
        scheduler.unsettled = true
        await this.#world.run(Math.min(...waiters.map(({ endMs }) => endMs)), () => {
          finished = waiters.find(({ done }) => done())
          return finished !== undefined || this.#waiters.size > waiters.length
        })
        for (const waiter of waiters) {
          if (waiter !== finished && scheduler.nowMs < waiter.endMs) continue
          this.#waiters.delete(waiter)
          waiter.resolve()
        }
      }
    } catch (error) {
      for (const { reject } of this.#waiters) reject(error)
      this.#waiters.clear()
    }
  }
}
