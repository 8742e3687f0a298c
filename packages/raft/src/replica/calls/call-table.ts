import { BalsaError, NumberMap } from '@balsa/util/internal'
import type { CallGuards, CallOptions, Cancellable, CancelReason, Guard } from './calls.js'

class TableCall<Value> implements Cancellable {
  guard: Guard | null = null
  readonly #table: CallTable<Value>
  readonly ref: number
  readonly resolve: (value: Value) => void
  readonly reject: (error: unknown) => void

  constructor(table: CallTable<Value>, ref: number, resolve: (value: Value) => void, reject: (error: unknown) => void) {
    this.#table = table
    this.ref = ref
    this.resolve = resolve
    this.reject = reject
  }

  cancel(reason: CancelReason, cause: unknown): void {
    this.#table.cancel(this.ref, reason, cause)
  }
}

/** Tracks pending calls by reference number, until their outcome arrives or the caller gives up. */
export class CallTable<Value> {
  readonly #guards: CallGuards
  readonly #mayStill: string
  readonly #pending = new NumberMap<TableCall<Value>>()
  #nextRef = 1

  /** `mayStill` describes what may happen after the caller gives up, for the message of OUTCOME_UNKNOWN. */
  constructor(guards: CallGuards, mayStill: string) {
    this.#guards = guards
    this.#mayStill = mayStill
  }

  get size(): number {
    return this.#pending.size
  }

  /** Registers a call and passes its reference number to `begin`, which starts it. */
  add(options: CallOptions, begin: (ref: number) => void): Promise<Value> {
    const refusal = this.#guards.refusal(options)
    if (refusal !== null) return Promise.reject(refusal)
    return new Promise((resolve, reject) => {
      const call = new TableCall<Value>(this, this.#nextRef++, resolve, reject)
      call.guard = this.#guards.guard(call, options)
      this.#pending.set(call.ref, call)
      begin(call.ref)
    })
  }

  resolve(ref: number, value: Value): void {
    this.#take(ref)?.resolve(value)
  }

  fail(ref: number, error: BalsaError): void {
    this.#take(ref)?.reject(error)
  }

  failAll(error: BalsaError): void {
    for (const ref of this.#pending.keys()) this.fail(ref, error)
  }

  /** Rejects a call whose caller has given up. Only TableCall calls this. */
  cancel(ref: number, reason: CancelReason, cause: unknown): void {
    const why = reason === 'ABORTED' ? 'the caller aborted' : 'the deadline passed'
    const details = cause === undefined ? {} : { cause }
    this.fail(ref, new BalsaError('OUTCOME_UNKNOWN', `${why}: ${this.#mayStill}`, details))
  }

  #take(ref: number): TableCall<Value> | undefined {
    const call = this.#pending.get(ref)
    this.#pending.delete(ref)
    call?.guard?.release()
    return call
  }
}
