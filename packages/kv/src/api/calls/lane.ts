import { encodeCommand } from '@balsa/machine/internal'
import type { BalsaError } from '@balsa/raft'
import { Line } from '@balsa/raft/internal'
import { CallMap } from '@balsa/util/internal'
import type { Call, CallEnvironment, CallLine } from './call.js'
import { PlainRequest } from './retried-request.js'

/** Requests outside the session, which share one limit on requests in flight. Over etcd's API, which has no sessions, so do writes. */
export class Lane implements CallLine {
  readonly #environment: CallEnvironment
  readonly #maxInFlight: number
  readonly #refusesLateCalls: boolean
  readonly #waiting: Line<Call>
  /** With the time at which each was sent. */
  readonly #inFlight = new CallMap<Call, number>()

  constructor(environment: CallEnvironment, maxInFlight: number, refusesLateCalls = true) {
    this.#environment = environment
    this.#maxInFlight = maxInFlight
    this.#refusesLateCalls = refusesLateCalls
    this.#waiting = new Line(environment.clock)
  }

  get size(): number {
    return this.#waiting.size + this.#inFlight.size
  }

  get calls(): Call[] {
    return [...this.#waiting.keys(), ...this.#inFlight.keys()]
  }

  /** The error that holds up the oldest request, or null. */
  get lastError(): BalsaError | null {
    return this.#inFlight.first?.key.carrier?.lastError ?? null
  }

  add(call: Call): void {
    call.line = this
    this.#waiting.add(call, null)
  }

  pump(): void {
    while (this.#waiting.size > 0 && this.#inFlight.size < this.#maxInFlight) {
      const call = this.#waiting.take()?.key
      if (call === undefined) return
      const { work } = call
      const request = 'draft' in work ? ({ type: 'write', command: encodeCommand(work.draft) } as const) : work.request
      this.#inFlight.add(call, this.#environment.clock.now())
      new PlainRequest(this.#environment, call, request).send()
    }
  }

  remove(call: Call, isAnswered: boolean): void {
    const begunMs = this.#inFlight.remove(call)
    if (begunMs === undefined) this.#waiting.remove(call)
    else if (this.#refusesLateCalls && (isAnswered || call.wasTooSlow))
      this.#waiting.turnEnded({ begunMs, deadlineMs: call.deadlineMs }, isAnswered)
  }
}
