/**
 * Wakes the leader when a timer is due. Only the leader's clock decides that. If the leader's program is outdated, it asks another member
 * to run the timers.
 *
 * A timer's command may end its process, and would then end each later leader's. So a new leader that finds timers overdue records that it
 * suspects the first one, and runs them one at a time. If that leader ends too, the next one finds the culprit first. The third to
 * suspect it postpones it.
 *
 *   peer call  `TimerOrder`
 *   response   `TimerOutcome`
 */
import { decodeValue, encodeValue } from '@balsa/node/internal'
import type { Timer } from '@balsa/raft'
import type { Executor } from '../executor.js'
import type { MemberContext } from '../member-context.js'
import type { Migrator } from '../migrator.js'
import { MAX_TIMERS, type TimerOrder, type TimerOutcome } from './timer-run.js'

const METHOD = 'balsa.replicate.runTimers'
/** The timers that become due within this time share a batch, so that they leave most batches to the calls. */
const SPACING_MS = 10
/** The pause after a batch that has not run. After an interruption, it leaves most of the event loop to the rest of the process. */
const PAUSES_MS = { refused: 1000, interrupted: 4000 }
/** The longest sleep while a timer is pending. The wall clock may step, or the machine may be suspended. */
const MAX_SLEEP_MS = 60_000

export class Alarm {
  readonly #context: MemberContext
  readonly #executor: Executor
  readonly #migrator: Migrator
  /** Null unless timers are running. */
  #running: Promise<void> | null = null
  #timer: Timer | null = null
  /** The time that `#timer` waits for. */
  #dueMs = Infinity
  #isStarted = false
  /** The Unix time of this member's last change of role, and the number of its batches of timers since. */
  #takeover = { atMs: 0, steps: 0 }

  constructor(context: MemberContext, executor: Executor, migrator: Migrator) {
    const { replica } = context
    this.#context = context
    this.#executor = executor
    this.#migrator = migrator
    replica.handlePeerCalls(METHOD, async (request) => encodeValue(await this.#runHere(decodeValue(request) as TimerOrder)))
    replica.on('role', () => this.#takeOver())
    void replica.closed.then(() => this.review())
  }

  /** Call it once this member has run its migrations. */
  start(): void {
    this.#isStarted = true
    this.#takeOver()
  }

  get isRunning(): boolean {
    return this.#running !== null
  }

  /** Call it when the timers may have changed. */
  review(): void {
    const dueMs = this.nextDueMs
    if (this.#running !== null || (dueMs >= this.#dueMs && dueMs !== Infinity)) return
    this.#sleep(dueMs, dueMs - this.#context.wallMs())
  }

  /** Runs the timers that are due now, unless some are running. Resolves when those have run. */
  ring(): Promise<void> {
    this.#sleep(Infinity, Infinity)
    this.#running ??= this.#runDue().then((pauseMs) => {
      this.#running = null
      this.#sleep(this.nextDueMs, Math.max(pauseMs, this.nextDueMs - this.#context.wallMs()))
    })
    return this.#running
  }

  /** When this member has to run the next timer, or Infinity. */
  get nextDueMs(): number {
    return this.#isStarted && this.#context.isLeader ? this.#context.machine().timers.nextDueMs : Infinity
  }

  #takeOver(): void {
    this.#takeover = { atMs: this.#context.wallMs(), steps: 0 }
    this.review()
  }

  #sleep(dueMs: number, delayMs: number): void {
    this.#timer?.cancel()
    this.#dueMs = dueMs
    this.#timer =
      dueMs === Infinity ? null : this.#context.ports.clock.setTimer(Math.min(Math.max(0, delayMs), MAX_SLEEP_MS), () => void this.ring())
  }

  /** Returns how long to pause afterwards. */
  async #runDue(): Promise<number> {
    let nowMs = this.#context.wallMs()
    if (this.nextDueMs > nowMs) return 0
    while (this.nextDueMs <= nowMs) {
      nowMs = this.#context.wallMs()
      const takeover = this.#takeover
      const order = { nowMs, step: this.#nextStep }
      const outcome = await (this.#migrator.lacking === undefined ? this.#executor.runTimers(order) : this.#runElsewhere(order))
      if (outcome === 'ran') takeover.steps++
      else if (outcome !== 'outdated') return PAUSES_MS[outcome]
    }
    return SPACING_MS
  }

  /** Only the timers of the former leader's last batch can have ended it. */
  get #nextStep(): TimerOrder['step'] {
    const takeover = this.#takeover
    if (this.nextDueMs >= takeover.atMs || takeover.steps > MAX_TIMERS) return 'batch'
    return takeover.steps === 0 ? 'suspect' : 'first'
  }

  async #runHere(order: TimerOrder): Promise<TimerOutcome> {
    return this.#isStarted && this.#migrator.lacking === undefined ? this.#executor.runTimers(order, { isPinned: true }) : 'refused'
  }

  async #runElsewhere(order: TimerOrder): Promise<TimerOutcome> {
    const { replica } = this.#context
    for (const { id } of replica.status().configuration.members) {
      if (id === replica.id) continue
      // Ignore a failure: another member is asked, or the leader tries again later.
      const outcome = await replica.callPeer(id, METHOD, encodeValue(order)).then(decodeValue, () => 'refused')
      if (outcome !== 'refused') return outcome as TimerOutcome
    }
    return 'refused'
  }
}
