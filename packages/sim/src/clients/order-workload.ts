import type { Client } from '@balsa/client'
import { BalsaError, type SeededRandom } from '@balsa/raft'
import { violate } from '../invariants/violate.js'
import { sleep } from '../world/waiting.js'
import type { World } from '../world/world.js'

const ROOT = 'o/'
const DEADLINE_MS = 6000
const MAX_WRITES = 8

const numbersIn = (text = ''): number[] => text.split(' ').slice(0, -1).map(Number)

/**
 * Checks write-order: writes and updates that one client starts without awaiting them are applied in call order. This includes those that
 * time out, if they are applied at all. Each series appends its numbers to its own key.
 *
 * Checks read-order: a read among them sees every earlier call that is acknowledged.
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
      const call = random.pick<() => Promise<unknown>>([
        () => client.namespace(ROOT).append(name, value, options),
        () => client.transaction({ success: [{ type: 'append', key: ROOT + name, value }] }, options),
        () => client.update(ROOT + name, (entry) => (entry?.text() ?? '') + value, options),
      ])()
      calls.push(
        call.then(
          () => acknowledged.push(number),
          (error: unknown) => this.#failed(error),
        ),
      )
      if (random.bool(0.25)) calls.push(this.#read(client, ROOT + name, number, Promise.all(calls)).catch((error) => this.#failed(error)))
      if (random.bool()) await sleep(this.#world, random.int(100))
    }
    await Promise.all(calls)
  }

  /** `earlier` resolves when the calls up to the number `last` have ended. */
  async #read(client: Client, key: string, last: number, earlier: Promise<unknown>): Promise<void> {
    const seen = numbersIn((await client.get(key, { deadlineMs: DEADLINE_MS }))?.text())
    await earlier
    const missed = this.#series.get(key)?.find((number) => number <= last && !seen.includes(number))
    if (missed !== undefined) violate(this.#world, 'read-order', `a read of ${key} after write ${last} lacks write ${missed}`)
  }

  #failed(error: unknown): void {
    if (!(error instanceof BalsaError) || error.family === 'fatal') this.#world.fail(error)
  }

  async audit(client: Client, deadlineMs: number): Promise<void> {
    const { entries } = await client.range({ prefix: ROOT }, { deadlineMs })
    const texts = new Map(entries.map((entry) => [entry.keyText(), entry.text()]))
    for (const [key, acknowledged] of this.#series) {
      const applied = numbersIn(texts.get(key))
      const isAscending = applied.every((number, at) => number > (applied[at - 1] ?? -1))
      if (!isAscending || !acknowledged.every((number) => applied.includes(number)))
        violate(this.#world, 'write-order', `${key} holds the writes [${applied.join(' ')}]; acknowledged: [${acknowledged.join(' ')}]`)
      if (applied.length > 1) this.#world.coverage.hit('writes applied in order')
    }
  }
}
