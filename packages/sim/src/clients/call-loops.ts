import { BalsaError, type SeededRandom } from '@balsa/raft'
import { violate } from '../invariants/violate.js'
import { holdsWithin } from '../world/waiting.js'
import type { World } from '../world/world.js'

/** How long `drain` waits for pending calls. It is several times the longest deadline of any workload. */
const DRAIN_MS = 30_000

/** Repeats calls with random pauses. Refusals and unknown outcomes are expected under faults; any other error fails the run. */
export class CallLoops {
  readonly #world: World
  readonly #random: SeededRandom
  readonly #name: string
  #pending = 0
  isRunning = true

  constructor(world: World, name: string) {
    this.#world = world
    this.#random = world.random.fork()
    this.#name = name
  }

  repeat(meanPauseMs: number, call: () => Promise<unknown>): void {
    const { scheduler } = this.#world
    scheduler.after(this.#random.next() * 2 * meanPauseMs, null, () => {
      if (!this.isRunning) return
      scheduler.unsettled = true
      this.#pending++
      void call()
        .catch((error: unknown) => this.failed(error))
        .then(() => {
          this.#pending--
          this.repeat(meanPauseMs, call)
        })
    })
  }

  failed(error: unknown): void {
    if (error instanceof BalsaError && error.family !== 'fatal') this.#world.coverage.hit(`${this.#name} ${error.code}`)
    else this.#world.fail(error)
  }

  stop(): void {
    this.isRunning = false
  }

  /** Advances the world until the last calls have ended. */
  async drain(): Promise<void> {
    if (await holdsWithin(this.#world, DRAIN_MS, () => this.#pending === 0)) return
    violate(this.#world, 'calls-end', `${this.#name}: ${this.#pending} calls are pending long after their deadline`)
  }
}
