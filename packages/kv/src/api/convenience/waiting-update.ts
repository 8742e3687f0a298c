import type { Waiter } from '@balsa/raft/internal'
import type { Waiting } from '../calls/waiting.js'
import type { Entries, Update } from './update-attempt.js'

/** An update in the lines of its keys. It fails at its deadline or signal, unless its write is in flight: that reports its own outcome. */
export class WaitingUpdate implements Waiter {
  readonly id: number
  readonly update: Update
  readonly madeMs: number
  readonly deadlineMs: number
  readonly result: Promise<Entries>
  /** When its present turn began, or null while it waits for one. */
  begunMs: number | null = null
  isInRound = false
  /** Whether its next round must not include other updates. */
  runsAlone = false
  readonly #limits: Waiting
  readonly #onSettled: (isServed: boolean) => void
  #state: 'pending' | 'writing' | 'settled' = 'pending'
  #resolve: (entries: Entries) => void = () => undefined
  #reject: (error: unknown) => void = () => undefined

  /** Throws DEADLINE or ABORTED if the update's budget has ended. */
  constructor(id: number, update: Update, onSettled: (isServed: boolean) => void) {
    this.id = id
    this.update = update
    this.madeMs = update.budget.startMs
    this.deadlineMs = update.budget.totalMs
    this.#onSettled = onSettled
    this.#limits = update.budget.limits(() => this.#endIfOver())
    this.result = new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
  }

  get isSettled(): boolean {
    return this.#state === 'settled'
  }

  get isWaiting(): boolean {
    return this.begunMs === null && !this.isSettled
  }

  startWrite(): void {
    this.#state = 'writing'
  }

  /** Ends a turn that had no effect. */
  waitAgain(): void {
    if (this.isSettled) return
    this.#state = 'pending'
    this.#endIfOver()
    this.begunMs = null
  }

  succeed(entries: Entries): void {
    if (this.#settle(true)) this.#resolve(entries)
  }

  fail(error: unknown): void {
    if (this.#settle(this.update.budget.hasTime)) this.#reject(this.update.budget.explain(error))
  }

  #endIfOver(): void {
    if (this.#state === 'pending' && this.#limits.isOver) this.fail(this.#limits.error)
  }

  #settle(isServed: boolean): boolean {
    if (this.isSettled) return false
    this.#state = 'settled'
    this.#limits.close()
    this.#onSettled(isServed)
    return true
  }
}
