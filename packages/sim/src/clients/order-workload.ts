import type { Client } from '@balsa/client'
import { BalsaError, type SeededRandom } from '@balsa/raft'
import { violate } from '../invariants/violate.js'
import { sleep } from '../world/waiting.js'
import type { World } from '../world/world.js'

const ROOT = 'o/'
const DEADLINE_MS = 6000
const MAX_WRITES = 8

/**
 * Checks write-order: writes that one client starts without awaiting them are applied in call order. This includes writes that time out, if
 * they are applied at all. Each series of writes appends its numbers to its own key.
 */
export class OrderWorkload {
  readonly #world: World
  readonly #random: SeededRandom
  /** The numbers that were acknowledged, by key. */
  readonly #series = new Map<string, number[]>()

  constructor(world: World, random: SeededRandom) {
    this.#world = world
    this.#random = random
  }

  async write(client: Client): Promise<void> {
    const random = this.#random
    const name = `${this.#series.size}`
    const acknowledged: number[] = []
    this.#series.set(ROOT + name, acknowledged)
    const calls: Promise<unknown>[] = []
    for (let number = 0, count = 2 + random.int(MAX_WRITES - 1); number < count; number++) {
      const options = { deadlineMs: random.bool(0.2) ? 1 + random.int(500) : DEADLINE_MS }
      const value = `${number} `
      const call = random.bool()
        ? client.namespace(ROOT).append(name, value, options)
        : client.transaction({ success: [{ type: 'append', key: ROOT + name, value }] }, options)
      calls.push(
        call.then(
          () => acknowledged.push(number),
          (error: unknown) => this.#failed(error),
        ),
      )
      if (random.bool()) await sleep(this.#world, random.int(100))
    }
    await Promise.all(calls)
  }

  #failed(error: unknown): void {
    if (!(error instanceof BalsaError) || error.family === 'fatal') this.#world.fail(error)
  }

  async audit(client: Client, deadlineMs: number): Promise<void> {
    const { entries } = await client.range({ prefix: ROOT }, { deadlineMs })
    const texts = new Map(entries.map((entry) => [entry.keyText(), entry.text()]))
    for (const [key, acknowledged] of this.#series) {
      const applied = (texts.get(key) ?? '').split(' ').slice(0, -1).map(Number)
      const isAscending = applied.every((number, at) => number > (applied[at - 1] ?? -1))
      if (!isAscending || !acknowledged.every((number) => applied.includes(number)))
        violate(this.#world, 'write-order', `${key} holds the writes [${applied.join(' ')}]; acknowledged: [${acknowledged.join(' ')}]`)
      if (applied.length > 1) this.#world.coverage.hit('writes applied in order')
    }
  }
}
