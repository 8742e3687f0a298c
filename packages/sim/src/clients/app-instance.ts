import { Client } from '@balsa/client'
import type { JobPorts } from '@balsa/kv/internal'
import { type Clock, crc32 } from '@balsa/raft'
import type { Connection, Dialer } from '@balsa/raft/internal'
import type { SimStreams } from '../network/sim-streams.js'
import { MemberClock } from '../world/member-clock.js'
import type { EventOwner, ScheduledEvent } from '../world/scheduler.js'
import { asError } from '../world/violation.js'
import type { World } from '../world/world.js'

export interface AppInstanceOptions {
  /** Names the instance's connections in the simulated network. */
  readonly number: number
  /** The instance's wall time at virtual time 0. */
  readonly wallStartMs: number
  readonly jobs?: JobPorts
}

/** An application process with a client of the store. Unlike other simulated clients, it can be frozen and killed. */
export class AppInstance implements EventOwner {
  alive = true
  paused = false
  /** How far the wall clock has been set since the start. */
  clockStepMs = 0
  readonly store: Client
  readonly #world: World
  readonly #clock: Clock
  readonly #connections: Connection[] = []
  #held: ScheduledEvent[] = []
  #resumedMs = -Infinity

  constructor(world: World, streams: SimStreams, { number, wallStartMs, jobs }: AppInstanceOptions) {
    const random = world.random.fork()
    const own = new MemberClock(world.scheduler, this, { offsetMs: random.int(1_000_000), rate: 1, turnMs: 0 })
    this.#world = world
    this.#clock = {
      now: () => own.now(),
      wallMs: () => wallStartMs + this.clockStepMs + world.nowMs,
      setTimer: (delayMs, callback) => own.setTimer(delayMs, callback),
      defer: (callback) => own.defer(callback),
    }
    const network = streams.dialer(number, this)
    const dialer: Dialer = {
      dial: (endpoint, handlers) => {
        const connection = network.dial(endpoint, handlers)
        this.#connections.push(connection)
        return connection
      },
    }
    const endpoints = random.shuffle(world.members.map(({ id }) => `m${id}:client`))
    this.store = Client.open({ endpoints, dialer, clock: this.#clock, random, crc32, ...(jobs && { jobs }), deadlineMs: 3000 })
  }

  /** Whether the instance is running, and has fired the timers that became due while it was frozen. */
  get isAwake(): boolean {
    return this.alive && !this.paused && this.#world.nowMs > this.#resumedMs
  }

  hold(event: ScheduledEvent): void {
    this.#held.push(event)
  }

  /** Resolves after `ms` on this instance, or rejects when `signal` aborts. */
  sleep(ms: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
      const abort = (): void => reject(asError(signal?.reason))
      if (signal?.aborted === true) return abort()
      this.#clock.setTimer(ms, resolve)
      signal?.addEventListener('abort', abort)
    })
  }

  kill(): void {
    this.alive = false
    for (const connection of this.#connections) connection.close()
  }

  freeze(ms: number): void {
    if (this.paused) return
    const { scheduler } = this.#world
    this.paused = true
    scheduler.after(ms, null, () => {
      this.paused = false
      this.#resumedMs = scheduler.nowMs
      for (const event of this.#held.splice(0)) scheduler.after(0, this, () => event.run?.(event.what))
    })
  }
}
