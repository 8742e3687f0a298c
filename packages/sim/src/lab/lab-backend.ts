import { LeaderFinder } from '@balsa/client/internal'
import type { Attempt, AttemptHandlers, StoreAnswer, StoreBackend, StoreRequest, WatchAttempt } from '@balsa/kv/internal'
import { decodeResponse, errorFromWire } from '@balsa/machine/internal'
import { BalsaError, type ManualClock, type SeededRandom } from '@balsa/raft'
import { encodeClientRequest } from './kv-server.js'
import type { LabNetwork, LabLink } from './network.js'

/** A lost request is retried on the same member if that member has responded within this time. */
const STILL_THERE_MS = 100
const BACK_OFF = { initialMs: 160, maxMs: 400 }

/**
 * Carries the production client's calls over the lab network, with one RPC per attempt. It replaces only the byte stream, which cannot lose
 * single requests. Sessions, retries, deadlines and the leader search are production code.
 */
export class LabBackend implements StoreBackend {
  readonly #clock: ManualClock
  readonly #network: LabNetwork
  readonly #links: ReadonlyMap<string, LabLink>
  readonly #finder: LeaderFinder
  readonly #answeredMs = new Map<string, number>()
  #nextId = 1

  /** `links` is keyed by endpoint, which is a member id in decimal. */
  constructor(clock: ManualClock, random: SeededRandom, network: LabNetwork, links: ReadonlyMap<string, LabLink>) {
    this.#clock = clock
    this.#network = network
    this.#links = links
    this.#finder = new LeaderFinder([...links.keys()], random, BACK_OFF)
  }

  attempt(request: StoreRequest, handlers: AttemptHandlers): Attempt {
    const endpoint = this.#finder.target
    const link = this.#links.get(endpoint)
    if (link === undefined || request.type === 'status' || request.type === 'admin') throw new TypeError(`no server at ${endpoint}`)
    const id = this.#nextId++
    const bytes =
      request.type === 'write'
        ? encodeClientRequest({ type: 'write', id, command: request.command })
        : encodeClientRequest({ ...request, id })
    let listening = true
    this.#network.send(link, bytes, (reply) => {
      if (!listening) return
      if (reply === null) this.#lost(endpoint, handlers)
      else this.#replied(endpoint, reply, handlers)
    })
    return {
      cancel: () => {
        listening = false
        return false
      },
      silent: () => this.#finder.failed(endpoint, undefined, this.#clock.now()),
    }
  }

  watch(): WatchAttempt {
    throw new TypeError('the lab’s network carries only unary responses')
  }

  #lost(endpoint: string, handlers: AttemptHandlers): void {
    const nowMs = this.#clock.now()
    const there = nowMs - (this.#answeredMs.get(endpoint) ?? -Infinity) < STILL_THERE_MS
    const error = new BalsaError('OUTCOME_UNKNOWN', 'the request or its response was lost')
    handlers.onError(error, there ? 0 : this.#finder.failed(endpoint, undefined, nowMs))
  }

  #replied(endpoint: string, reply: Uint8Array, handlers: AttemptHandlers): void {
    const nowMs = this.#clock.now()
    this.#answeredMs.set(endpoint, nowMs)
    const response = decodeResponse(reply)
    if (response.type === 'error') {
      const error = errorFromWire(response.error)
      handlers.onError(error, this.#finder.failed(endpoint, this.#hint(error), nowMs))
      return
    }
    this.#finder.succeeded(endpoint)
    handlers.onAnswer(answerOf(response))
  }

  /** Returns the leader hint, if this clerk has a link to that server. */
  #hint({ leaderAddress }: BalsaError): string | undefined {
    return leaderAddress !== undefined && this.#links.has(leaderAddress) ? leaderAddress : undefined
  }

  async close(): Promise<void> {
    // There is nothing to release.
  }
}

function answerOf(response: ReturnType<typeof decodeResponse>): StoreAnswer {
  if (response.type === 'result') return { type: 'result', result: response.result }
  if (response.type === 'value') {
    const { revision, ageMs, record } = response
    return { type: 'value', revision, ageMs, record }
  }
  throw new TypeError(`a ${response.type} is not a response to a call`)
}
