import type { Client } from '@balsa/client'
import { BalsaError } from '@balsa/raft'
import { violate } from '../invariants/violate.js'
import type { World } from '../world/world.js'

const KEY = 'counter'

/** Several clients increment one counter. Each result must be unique, above all earlier results, and at most the number of increments. */
export class CounterWorkload {
  readonly #world: World
  readonly #results = new Set<number>()
  #highest = 0
  /** The number of increments that were not refused. */
  #possible = 0

  constructor(world: World) {
    this.#world = world
  }

  /** Increments without awaiting, so that the calls form a batch. Checks write-order: their results rise in call order. */
  async burst(client: Client, deadlinesMs: readonly number[]): Promise<void> {
    const outcomes = await Promise.allSettled(deadlinesMs.map((deadlineMs) => this.#increment(client, deadlineMs)))
    const values = outcomes.flatMap((outcome) => (outcome.status === 'fulfilled' ? [outcome.value] : []))
    if (values.some((value, at) => value < (values[at - 1] ?? 0)))
      violate(this.#world, 'write-order', `the increments of one burst returned ${values.join(', ')}`)
    for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason
  }

  async #increment(client: Client, deadlineMs: number): Promise<number> {
    const before = this.#highest
    this.#possible++
    const value = await client.increment(KEY, 1, { deadlineMs }).catch((error: unknown) => {
      if (error instanceof BalsaError && error.family === 'refused') this.#possible--
      throw error
    })
    if (this.#results.has(value)) violate(this.#world, 'increment-atomic', `two increments returned ${value}`)
    this.#requireBetween(value, before + 1)
    this.#results.add(value)
    this.#highest = Math.max(this.#highest, value)
    this.#world.coverage.hit('counter incremented')
    return value
  }

  async audit(client: Client, deadlineMs: number): Promise<void> {
    const entry = await client.get(KEY, { deadlineMs })
    this.#requireBetween(Number(entry?.text() ?? 0), this.#highest)
  }

  #requireBetween(value: number, least: number): void {
    if (value >= least && value <= this.#possible) return
    violate(this.#world, 'increment-atomic', `the counter is ${value}; the calls so far allow ${least} to ${this.#possible}`)
  }
}
