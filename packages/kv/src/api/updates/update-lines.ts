/**
 * Runs a store's updates in call order. An update that waits for no earlier call starts a round (update-round.ts), which takes along the
 * updates behind it on its busiest key.
 *
 * Ann calls `updateMany(['stock', 'cart/ann'])`, Bob `updateMany(['stock', 'cart/bob'])`, and Cy `update('visits')`. Ann's round takes
 * Bob's update along, and reads all three of their keys at once. Cy shares no key with them, so his round runs beside theirs.
 */
import { keyToString } from '@balsa/machine/internal'
import type { BalsaError } from '@balsa/raft'
import { runningUpdateFunction } from '@balsa/raft/internal'
import { CallMap, invariant } from '@balsa/util/internal'
import type { CallOrder } from '../order/call-order.js'
import type { Ticket } from '../order/ticket.js'
import type { MultiStepEnvironment } from '../calls/budget.js'
import { FunctionRun } from './function-run.js'
import { PausedFunctions } from './paused-functions.js'
import { RoundLimits } from './round-limits.js'
import { firstStep, planRound, type RoundStep } from './round-plan.js'
import { type Entries, readKeys, type Seen, type Update } from './update-attempt.js'
import { Round } from './update-round.js'
import { WaitingUpdate } from './waiting-update.js'

export class UpdateLines {
  readonly #environment: MultiStepEnvironment
  readonly #order: CallOrder
  readonly #functions: PausedFunctions
  readonly #pending = new CallMap<{ readonly id: number }, WaitingUpdate>()
  readonly #limits = new WeakMap<NonNullable<Ticket['line']>, RoundLimits>()
  readonly #readingEarly = new Set<WaitingUpdate>()
  /** The updates that may be able to start a round. */
  #due: WaitingUpdate[] = []

  constructor(environment: MultiStepEnvironment) {
    this.#environment = environment
    this.#order = environment.commands.order
    this.#functions = new PausedFunctions(this.#order, {
      leavesKeyAlone: (waiting) => this.#limitsOf(waiting).leavesKeyAlone,
      runEarly: (waiting) => void this.#runEarly(waiting),
    })
  }

  /** Runs the update after the earlier calls on its keys, and repeats it after conflicts. */
  run(update: Update): Promise<Entries> {
    const waiting: WaitingUpdate = new WaitingUpdate(
      this.#environment.clock,
      update,
      () => this.#enter(update),
      () => this.#settled(waiting),
    )
    this.#pending.add(waiting, waiting)
    const caller = this.#pending.get({ id: runningUpdateFunction() })
    if (caller !== undefined) this.#functions.called(caller, waiting)
    this.#wait(waiting)
    return waiting.result
  }

  /** Rejects the pending updates. One whose write is in flight gets the outcome of that write. */
  refuseAll(error: BalsaError): void {
    for (const key of this.#pending.keys()) this.#pending.get(key)?.refuse(error)
    this.#functions.stop()
  }

  #enter({ names, fence }: Update): Ticket {
    // The write refuses a malformed fence.
    const reads = fence?.key instanceof Uint8Array ? [keyToString(fence.key)] : []
    return this.#order.enter('update', () => ({ reads, writes: names }))
  }

  #wait(waiting: WaitingUpdate): void {
    waiting.ticket.wait(waiting, () => this.#startSoon(waiting))
    const { blocker } = waiting.ticket
    if (blocker?.kind !== 'update') this.#startSoon(waiting)
    if (blocker !== null) this.#functions.blocked(waiting)
  }

  #settled(waiting: WaitingUpdate): void {
    this.#pending.remove(waiting)
    this.#functions.settled(waiting)
    this.#order.leave(waiting.ticket)
  }

  /** Defers the round, so that the updates of this event-loop iteration are part of it. */
  #startSoon(waiting: WaitingUpdate): void {
    if (waiting.round === null && this.#due.push(waiting) === 1) this.#environment.clock.defer(() => this.#startRounds())
  }

  #startRounds(): void {
    // `#due` can grow in this loop: if an update is refused for lack of time, the one behind it becomes due.
    for (const waiting of this.#due) {
      const { ticket, round } = waiting
      const step = round === null && !ticket.hasLeft ? firstStep(this.#order, waiting) : null
      if (step !== null && ticket.begin(this.#environment.clock.now())) this.#start(step)
    }
    this.#due = []
  }

  #limitsOf({ ticket: { line } }: WaitingUpdate): RoundLimits {
    const limits = (line && this.#limits.get(line)) ?? new RoundLimits(this.#environment.clock)
    if (line !== null) this.#limits.set(line, limits)
    return limits
  }

  #start(first: RoundStep): void {
    const limits = this.#limitsOf(first.waiting)
    const steps = planRound(this.#order, first, limits.size)
    const updates = steps.map(({ waiting }) => waiting)
    const round = new Round(this.#environment, steps, limits, (waiting, seen) => this.#runFunction(waiting, seen))
    for (const waiting of updates) {
      invariant(waiting.round === null && !waiting.isSettled, 'a pending update is in one round at a time')
      waiting.round = round
    }
    void round.run().then(() => {
      for (const waiting of updates) {
        waiting.round = null
        waiting.hasHadRound = true
        waiting.ticket.resetTurn()
        if (!waiting.isSettled) this.#startSoon(waiting)
      }
    })
  }

  /** Runs the function while the update still waits. Its round uses the result if the keys are unchanged, and reports a failing read. */
  async #runEarly(waiting: WaitingUpdate): Promise<void> {
    if (this.#readingEarly.has(waiting)) return
    this.#readingEarly.add(waiting)
    const entries = await readKeys(this.#environment, waiting.update.keys, waiting.update.budget).catch(() => null)
    this.#readingEarly.delete(waiting)
    const seen = entries?.map((entry) => ({ entry }))
    if (seen !== undefined && waiting.needsRun) waiting.run = this.#runFunction(waiting, seen)
  }

  #runFunction(waiting: WaitingUpdate, seen: readonly Seen[]): FunctionRun {
    const onPause = (): void => {
      if (!waiting.isSettled) this.#functions.paused(waiting)
    }
    const onEnd = (): void => {
      this.#functions.functionEnded(waiting)
      waiting.round?.wake()
      if (waiting.isSettled || !waiting.ticket.hasLeft) return
      waiting.ticket = this.#enter(waiting.update)
      this.#wait(waiting)
    }
    return new FunctionRun(this.#environment.clock, waiting.update, waiting.id, seen, { onPause, onEnd })
  }
}
