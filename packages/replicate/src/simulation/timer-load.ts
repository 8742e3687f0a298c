/** The timers and request ids of the `deploy` profile. Its clients retry with short deadlines, on other members, and also much later. */
import { BalsaError, type SeededRandom } from '@balsa/raft'
import { Violation } from '@balsa/sim/internal'
import type { Commands } from '../program.js'
import { timers } from '../timers/timers.js'
import type { Simulation } from './simulate.js'

/** What a timer's command saw. `expected` is the request that had last set its key, unless that was cancelled or has rung. */
type Ring = [request: number, expected: number | undefined, earlyMs: number, runner: number, needed: number]

export interface TimerState {
  needed: number
  /** By key, the request whose timer must still ring. */
  pending: Map<string, number>
  /** The requests that have taken effect, in order. */
  requests: number[]
  rings: Ring[]
}

type Request = readonly [request: number, key: string, delayMs: number | null]

const KEYS = ['a', 'b', 'c', 'd', 'e', 'f']
const LAST_WAIT_MS = 300_000

export const emptyTimerState = (): Omit<TimerState, 'needed'> => ({ pending: new Map(), requests: [], rings: [] })

export function timerCommands(release: number): Commands<TimerState> {
  function ring(state: TimerState, request: number, key: string, atMs: number): void {
    state.rings.push([request, state.pending.get(key), atMs - timers.now(), release, state.needed])
    state.pending.delete(key)
  }
  /** Sets or replaces a timer, or cancels it if there is no delay. */
  function plan(state: TimerState, ...[request, key, delayMs]: Request): number {
    if (delayMs === null) {
      state.pending.delete(key)
      timers.cancel(key)
    } else {
      state.pending.set(key, request)
      timers.set(key, timers.now() + delayMs, ring, request, key, timers.now() + delayMs)
    }
    return state.requests.push(request)
  }
  return { ring, plan }
}

export class TimerLoad<State extends TimerState> {
  readonly #random: SeededRandom
  readonly #hit: (mark: string) => void
  readonly #sent: Request[] = []
  /** The first result of each request. */
  readonly #results = new Map<number, unknown>()

  constructor(random: SeededRandom, hit: (mark: string) => void) {
    this.#random = random
    this.#hit = hit
  }

  /** Sends a new request twice at once, and repeats an old one. */
  async step(simulation: Simulation<State>): Promise<void> {
    const random = this.#random
    const request: Request = [this.#sent.length, random.pick(KEYS), random.pick([null, 0, 50, 400, 3000, 8000])]
    this.#sent.push(request)
    await Promise.all([request, request, random.pick(this.#sent)].map((each) => this.#send(simulation, each)))
  }

  /** Checks what a member has applied. */
  check({ requests, rings }: TimerState): void {
    if (new Set(requests).size < requests.length) throw new Violation('request-once', `a request took effect twice: ${requests.join()}`)
    for (const [request, expected, earlyMs, runner, needed] of rings) {
      if (request !== expected) throw new Violation('timer-once', `the timer of request ${request} rang twice, or after it was replaced`)
      if (earlyMs > 0) throw new Violation('timer-not-early', `the timer of request ${request} rang ${earlyMs} ms early`)
      if (runner < needed) throw new Violation('code-fits-state', `release ${runner} ran a timer on the state of release ${needed}`)
    }
  }

  /** Waits for the last timers, and checks that none was lost. */
  async finish({ cluster, instance, states }: Simulation<State>): Promise<void> {
    const leader = await cluster.leader()
    await cluster.converge()
    await cluster.until(() => instance(leader).machine.timers.nextDueMs === Infinity, LAST_WAIT_MS)
    for (const state of await states()) {
      this.check(state)
      if (state.pending.size > 0)
        throw new Violation('timer-once', `the timers of requests ${[...state.pending.values()].join()} never rang`)
      if (state.requests.length < this.#sent.length) throw new Violation('request-once', 'an acknowledged request had no effect')
      if (state.rings.length > 0) this.#hit('replicate timer rang')
    }
  }

  async #send({ cluster, instance }: Simulation<State>, args: Request): Promise<void> {
    const [request] = args
    for (;;) {
      const options = { requestId: `request ${request}`, timeoutMs: this.#random.pick([5, 100, 2000]) }
      const member = this.#random.pick(cluster.members)
      const result = await instance(member).call('plan', args, options).catch(this.#retried)
      if (result === undefined) continue
      const first = this.#results.getOrInsert(request, result)
      if (first !== result) throw new Violation('request-once', `request ${request} had two results: ${JSON.stringify([first, result])}`)
      return
    }
  }

  readonly #retried = (error: unknown): undefined => {
    if (!(error instanceof BalsaError) || !['DEADLINE', 'OUTCOME_UNKNOWN', 'FEATURE_UNAVAILABLE'].includes(error.code)) throw error
    if (error.code === 'OUTCOME_UNKNOWN') this.#hit('replicate request retried')
    return undefined
  }
}
