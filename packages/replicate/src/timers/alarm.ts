/**
 * Wakes the leader when a timer is due. Only the leader's clock decides that. If the leader's program is outdated, it asks another member
 * to run the timers.
 *
 *   peer call  the leader's Unix time
 *   response   whether the member has run the timers that are due by then, or the first of them
 */
import { decodeValue, encodeValue } from '@balsa/node/internal'
import type { Timer } from '@balsa/raft'
import type { Executor } from '../executor.js'
import type { MemberContext } from '../member-context.js'
import type { Migrator } from '../migrator.js'

const METHOD = 'balsa.replicate.runTimers'
/** The timers that become due within this time share a batch, so that they leave most batches to the calls. */
const SPACING_MS = 10
const RETRY_MS = 1000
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

  constructor(context: MemberContext, executor: Executor, migrator: Migrator) {
    const { replica } = context
    this.#context = context
    this.#executor = executor
    this.#migrator = migrator
    replica.handlePeerCalls(METHOD, async (request) => encodeValue(await this.#runHere(decodeValue(request) as number)))
    replica.on('role', () => this.review())
    void replica.closed.then(() => this.review())
  }

  /** Call it once this member has run its migrations. */
  start(): void {
    this.#isStarted = true
    this.review()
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

  #sleep(dueMs: number, delayMs: number): void {
    this.#timer?.cancel()
    this.#dueMs = dueMs
    this.#timer =
      dueMs === Infinity ? null : this.#context.ports.clock.setTimer(Math.min(Math.max(0, delayMs), MAX_SLEEP_MS), () => void this.ring())
  }

  /** Returns how long to pause afterwards. */
  async #runDue(): Promise<number> {
    const nowMs = this.#context.wallMs()
    if (this.nextDueMs > nowMs) return 0
    while (this.nextDueMs <= nowMs) {
      const hasRun = await (this.#migrator.lacking === undefined ? this.#executor.runTimers(nowMs) : this.#runElsewhere(nowMs))
      if (!hasRun) return RETRY_MS
    }
    return SPACING_MS
  }

  async #runHere(nowMs: number): Promise<boolean> {
    return this.#isStarted && this.#migrator.lacking === undefined && this.#executor.runTimers(nowMs, { isPinned: true })
  }

  async #runElsewhere(nowMs: number): Promise<boolean> {
    const { replica } = this.#context
    for (const { id } of replica.status().configuration.members) {
      if (id === replica.id) continue
      // Ignore a failure: another member is asked, or the leader tries again later.
      const response = await replica.callPeer(id, METHOD, encodeValue(nowMs)).catch(() => null)
      if (response !== null && decodeValue(response) === true) return true
    }
    return false
  }
}
