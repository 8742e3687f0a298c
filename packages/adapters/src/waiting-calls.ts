import type { Deadline } from './deadline.js'

export interface WaitingCall<Item, Result> {
  readonly item: Item
  readonly deadline: Deadline
  readonly resolve: (result: Result | Promise<Result>) => void
  readonly reject: (error: unknown) => void
}

/** Calls that wait in an adapter, in call order. Each rejects at its deadline, unless its `resolve` or `reject` has been called by then. */
export class WaitingCalls<Item, Result> {
  readonly #calls = new Set<WaitingCall<Item, Result>>()

  add(item: Item, deadline: Deadline): Promise<Result> {
    return new Promise((resolve, reject) => {
      const stopTimer = deadline.watch(() => reject(this.#calls.delete(call) ? deadline.notSent() : deadline.noResponse()))
      const stopping =
        <Outcome>(settle: (outcome: Outcome) => void) =>
        (outcome: Outcome): void => {
          stopTimer()
          settle(outcome)
        }
      const call: WaitingCall<Item, Result> = { item, deadline, resolve: stopping(resolve), reject: stopping(reject) }
      this.#calls.add(call)
    })
  }

  /** Removes each call as it yields it. The rest keep waiting if the loop ends early. */
  *take(): Generator<WaitingCall<Item, Result>> {
    for (const call of this.#calls) {
      this.#calls.delete(call)
      yield call
    }
  }
}
