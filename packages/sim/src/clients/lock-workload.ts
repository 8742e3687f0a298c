import type { Client } from '@balsa/client'
import type { Fence, Held } from '@balsa/kv'
import { BalsaError, type SeededRandom } from '@balsa/raft'
import { violate } from '../invariants/violate.js'
import { Violation } from '../world/violation.js'
import { holdsWithin, sleep } from '../world/waiting.js'
import type { World } from '../world/world.js'

const LOCK = 'lock'
/** The key that the lock protects. Each holder appends its fencing token. */
const LOG = 'locked'
/** A holder writes for up to this long. */
const HOLD_MS = 4000
const DEADLINE_MS = 3000
const MIN_TTL_MS = 1000
/** The time limit for the final checks. It exceeds the 35 s that a waiting client takes to give up on a silent watch. */
const FINAL_DEADLINE_MS = 60_000

/**
 * Clients that compete for one lock. It checks:
 *
 * - lock-exclusive: at most one client at a time believes that it holds the lock, and fencing tokens increase.
 * - lock-fence: a holder's fenced write fails once a later holder has written. Some clients never check whether they still hold the lock,
 *   so only the fence stops them.
 * - lock-progress: in the healed cluster, every waiting client gets the lock.
 */
export class LockWorkload {
  readonly #world: World
  readonly #random: SeededRandom
  readonly #clients: readonly Client[]
  readonly #held = new Set<Held>()
  readonly #thinkMs: number
  #contenders = 0
  #newest = 0
  #running = true

  constructor(world: World, random: SeededRandom, clients: readonly Client[], thinkMs: number) {
    this.#thinkMs = thinkMs
    this.#world = world
    this.#random = random
    this.#clients = clients
  }

  start(): void {
    for (const client of this.#clients) this.#compete(client).catch((error: unknown) => this.#failed(error))
  }

  stop(): void {
    this.#running = false
  }

  /** Checks the `lock-progress` invariant. Call it after healing and `stop`. Advances the world. */
  async checkProgress(): Promise<void> {
    if (await holdsWithin(this.#world, FINAL_DEADLINE_MS, () => this.#contenders === 0)) return
    violate(this.#world, 'lock-progress', `${this.#contenders} clients still wait for the lock in the healed cluster`)
  }

  /** Checks the `lock-fence` invariant. Call it after healing. */
  async finish(): Promise<void> {
    const log = await this.#clients[0]?.get(LOG, { deadlineMs: FINAL_DEADLINE_MS })
    const tokens = (log?.text() ?? '').trim().split(' ').map(Number)
    const late = tokens.findIndex((token, at) => token < (tokens[at - 1] ?? 0))
    if (late > 0) this.#violate('lock-fence', `holder ${tokens[late]} wrote after holder ${tokens[late - 1]}`)
  }

  async #compete(client: Client): Promise<void> {
    this.#contenders++
    while (this.#running) {
      const held = await client.lock(LOCK, { ttlMs: MIN_TTL_MS + this.#random.int(2000) }).catch((error: unknown) => {
        // Tolerate only NO_SPACE, because `lock` itself retries every other refusal that these faults cause.
        if (error instanceof BalsaError && error.code === 'NO_SPACE') return null
        throw error
      })
      if (held === null) {
        await sleep(this.#world, this.#thinkMs)
        continue
      }
      this.#acquired(held)
      const ignoresLoss = this.#random.bool(0.5)
      for (
        let writes = this.#random.int(Math.ceil(HOLD_MS / this.#thinkMs));
        writes > 0 && this.#running && (ignoresLoss || held.isHeld);
        writes--
      ) {
        if (!(await this.#write(client, held.fence))) break
        await sleep(this.#world, this.#random.next() * 2 * this.#thinkMs)
      }
      if (!held.isHeld) this.#world.coverage.hit('lock lost')
      this.#held.delete(held)
      await held.release()
      if (!ignoresLoss) continue
      // Act like a holder that was paused: write once more after the successor has started.
      await sleep(this.#world, this.#thinkMs)
      await this.#write(client, held.fence)
    }
    this.#contenders--
  }

  #acquired(held: Held): void {
    const other = [...this.#held].find(({ isHeld }) => isHeld)
    if (other !== undefined && held.isHeld)
      this.#violate('lock-exclusive', `holder ${held.fencingToken} has the lock, and so has holder ${other.fencingToken}`)
    if (held.fencingToken <= this.#newest) this.#violate('lock-exclusive', `holder ${held.fencingToken} came after holder ${this.#newest}`)
    this.#newest = held.fencingToken
    this.#held.add(held)
    this.#world.coverage.hit('lock acquired')
  }

  /** Appends the lock's fencing token to the protected key. Returns false if the lock is lost or the client is closed. */
  async #write(client: Client, fence: Fence): Promise<boolean> {
    try {
      await client.append(LOG, `${fence.createRevision} `, { fence, deadlineMs: DEADLINE_MS })
    } catch (error) {
      if (!(error instanceof BalsaError) || error.family === 'fatal') throw error
      this.#world.coverage.hit(`lock write ${error.code}`)
      return error.code !== 'FENCED' && error.code !== 'STOPPED'
    }
    return true
  }

  #violate(invariant: string, text: string): void {
    this.#world.fail(new Violation(invariant, text))
  }

  #failed(error: unknown): void {
    if (!(error instanceof BalsaError && error.code === 'STOPPED'))
      this.#world.fail(error instanceof Error ? error : new Error(String(error)))
  }
}
