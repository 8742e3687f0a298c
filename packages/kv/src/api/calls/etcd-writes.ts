/**
 * Sends writes over etcd's API, which has no sessions, batches or order. Each is a request of its own, and is retried only after a refusal.
 * While one is retried, the other refused writes and the new ones wait for its response, so that an outage does not multiply the requests.
 */
import { encodeCommand } from '@balsa/machine/internal'
import type { BalsaError } from '@balsa/raft'
import { Line, WriteWindow } from '@balsa/raft/internal'
import { CallMap } from '@balsa/util/internal'
import type { Write } from './batch.js'
import type { CallEnvironment, CallLine } from './call.js'
import { PlainRequest } from './retried-request.js'

export class EtcdWrites implements CallLine {
  readonly #environment: CallEnvironment
  readonly #window: WriteWindow
  readonly #waiting: Line<Write>
  readonly #inFlight = new CallMap<Write, { readonly begunMs: number; readonly responsesBefore: number }>()
  /** The refused writes whose retry is due. */
  readonly #held = new CallMap<Write, PlainRequest>()
  #retried: Write | null = null

  constructor(environment: CallEnvironment, maxInFlight: number) {
    this.#environment = environment
    this.#window = new WriteWindow(environment.clock, maxInFlight)
    this.#waiting = new Line(environment.clock)
  }

  get size(): number {
    return this.#waiting.size + this.#inFlight.size
  }

  get calls(): Write[] {
    return [...this.#waiting.keys(), ...this.#inFlight.keys()]
  }

  /** The error that holds up the writes, or null. */
  get lastError(): BalsaError | null {
    return this.#retried?.carrier?.lastError ?? null
  }

  add(write: Write): void {
    if (this.size === 0) this.#window.reset()
    write.line = this
    this.#waiting.add(write, null)
  }

  pump(): void {
    const held = this.#held.first
    if (this.#retried === null && held !== null) {
      this.#retried = held.key
      this.#held.remove(held.key)?.send()
    }
    while (this.#retried === null && this.#inFlight.size < this.#window.size) {
      const write = this.#waiting.take()?.key
      if (write === undefined) return
      this.#inFlight.add(write, { begunMs: this.#environment.clock.now(), responsesBefore: this.#window.responses })
      const source = write.work.draft
      const request = { type: 'write', command: encodeCommand(source), source } as const
      new PlainRequest(this.#environment, write, request, (due) => this.#retryDue(write, due)).send()
    }
  }

  #retryDue(write: Write, request: PlainRequest): void {
    if (write === this.#retried) return request.send()
    this.#held.add(write, request)
    this.pump()
  }

  remove(write: Write, isAnswered: boolean): void {
    const sent = this.#inFlight.remove(write)
    this.#waiting.remove(write)
    this.#held.remove(write)
    if (sent !== undefined && (isAnswered || write.wasTooSlow)) {
      const turn = { ...sent, deadlineMs: write.deadlineMs }
      this.#window.ended(turn, isAnswered)
      this.#waiting.turnEnded(turn, isAnswered)
    }
    if (write !== this.#retried) return
    this.#retried = null
    if (isAnswered) for (const held of this.#held.keys()) this.#held.remove(held)?.send()
  }
}
