import { Line } from '@balsa/raft/internal'
import { CallMap } from '@balsa/util/internal'
import type { Call, CallEnvironment, CallLine, RequestWork } from './call.js'
import { PlainRequest } from './retried-request.js'

export type Request = Call<RequestWork>

/** Requests outside the session, which share one limit on requests in flight. */
export class Lane implements CallLine {
  readonly #environment: CallEnvironment
  readonly #maxInFlight: number
  readonly #refusesLateCalls: boolean
  readonly #waiting: Line<Request>
  /** With the time at which each was sent. */
  readonly #inFlight = new CallMap<Request, number>()

  constructor(environment: CallEnvironment, maxInFlight: number, refusesLateCalls = true) {
    this.#environment = environment
    this.#maxInFlight = maxInFlight
    this.#refusesLateCalls = refusesLateCalls
    this.#waiting = new Line(environment.clock)
  }

  get size(): number {
    return this.#waiting.size + this.#inFlight.size
  }

  get calls(): Request[] {
    return [...this.#waiting.keys(), ...this.#inFlight.keys()]
  }

  add(call: Request): void {
    call.line = this
    this.#waiting.add(call, null)
  }

  pump(): void {
    while (this.#waiting.size > 0 && this.#inFlight.size < this.#maxInFlight) {
      const call = this.#waiting.take()?.key
      if (call === undefined) return
      this.#inFlight.add(call, this.#environment.clock.now())
      new PlainRequest(this.#environment, call, call.work.request).send()
    }
  }

  remove(call: Request, isAnswered: boolean): void {
    const begunMs = this.#inFlight.remove(call)
    if (begunMs === undefined) this.#waiting.remove(call)
    else if (this.#refusesLateCalls && (isAnswered || call.wasTooSlow))
      this.#waiting.turnEnded({ begunMs, deadlineMs: call.deadlineMs }, isAnswered)
  }
}
