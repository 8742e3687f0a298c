/**
 * Runs commands and appends what they did. It runs a batch on a draft of the applied state, undoes it, and proposes changes and results.
 * One batch is in flight at a time; the calls that arrive meanwhile form the next, and share its fsync.
 *
 * Safety does not depend on which member runs a batch, or on how stale its state is. The entry names the state version that it was computed
 * on, and has no effect on any other. Errors and results without changes go through the log too, so they are linearizable.
 *
 * Normally the leader runs everything. But a command that blocks it for an election timeout would depose each leader in turn, and lose to
 * the next one's batches. So a member that has lost a slow batch reserves the next version, runs the batch again and forwards the entry.
 * The others wait for it, up to the reserved time. Migrations are reserved from the start, because the leader may not have them.
 */
import { BalsaError, ByteWriter, type MemberId, messageOf, retryCall } from '@balsa/raft'
import { AWAITED_BY, FAIL, newStreamId, type SessionCommand } from '@balsa/raft/internal'
import { writeRecord } from './entries.js'
import { type MemberContext, unknownOutcome } from './member-context.js'
import type { Migrator, Step } from './migrator.js'
import type { CommandResult } from './results.js'
import { applyChanges, NO_CHANGES } from './state/changes.js'

export interface Request {
  readonly call: SessionCommand
  /** The encoding of `call`. */
  readonly bytes: Uint8Array
  /** The member of the caller. */
  readonly origin: MemberId
  /** Runs on this member even if it does not lead. */
  isPinned?: boolean
  /** It was in a batch that may have been applied. */
  wasProposed?: boolean
  /** Its caller no longer waits. */
  isAbandoned?: boolean
  /** Of the last failed run on this member. */
  failure?: CommandResult
  /** Called with null once this member has applied the outcome. */
  done(error: BalsaError | null): void
}

const MAX_BATCH_MS = 10
const MIN_RESERVATION_MS = 1000
/** A reservation lasts this many times as long as the lost attempt. */
const RESERVATION_FACTOR = 3
const SLOW_MS = 50
const POLL_MS = 5

const keyOf = ({ session, sequence }: SessionCommand): string => `${session}/${sequence}`

export class Executor {
  readonly #context: MemberContext
  readonly #migrator: Migrator
  readonly #writer = new ByteWriter()
  #queue: Request[] = []
  #isRunning = false
  #mayMigrate = false
  #lostMs = 0
  #caughtUpTerm = 0
  /** The last reservation seen, and when this member stops respecting it. */
  #reservation = { version: 0, untilMs: 0 }

  constructor(context: MemberContext, migrator: Migrator) {
    this.#context = context
    this.#migrator = migrator
  }

  submit(requests: readonly Request[]): void {
    // While a batch is stuck, callers keep timing out and calling again.
    if (this.#queue[0]?.isAbandoned === true) this.#dropAbandoned()
    for (const request of requests) this.#queue.push(request)
    if (!this.#isRunning) void this.#run()
  }

  /** Runs the pending migrations, if the cluster replicates changes. Call it once the member has caught up. */
  migrate(): void {
    this.#mayMigrate = true
    if (this.#isMigrationDue) this.submit([])
  }

  get #isMigrationDue(): boolean {
    return this.#mayMigrate && this.#context.machine().data.mode === 'changes' && this.#migrator.hasStep
  }

  #dropAbandoned(): void {
    this.#queue = this.#queue.filter(({ isAbandoned }) => isAbandoned !== true)
  }

  async #run(): Promise<void> {
    const context = this.#context
    this.#isRunning = true
    while (!context.isClosed && (this.#queue.length > 0 || this.#isMigrationDue)) {
      try {
        await this.#step()
      } catch (error) {
        for (const request of this.#queue.splice(0)) refuse(request, error)
        await context.sleep(POLL_MS)
      }
      // Lets the callers that have just got their results join the next batch.
      if (this.#queue.length > 0) await new Promise<void>((resolve) => context.ports.clock.defer(resolve))
    }
    this.#isRunning = false
  }

  async #step(): Promise<void> {
    const context = this.#context
    const { replica } = context
    if (context.isHeldBack) return this.#proposeCalls()
    const needsReservation = this.#isMigrationDue || this.#queue.some(({ isPinned }) => isPinned === true)
    if (!needsReservation && !context.isLeader) throw new BalsaError('NO_LEADER', 'the leader changed before the command ran')
    if (replica.term !== this.#caughtUpTerm) {
      // A batch on an old state would be wasted, and might ignore a reservation.
      const { term } = replica
      await retryCall(context.ports.clock, {}, () => replica.readIndex())
      this.#caughtUpTerm = term
      return
    }
    if (context.machine().data.mode !== 'changes' || this.#isReserved()) return context.sleep(POLL_MS)
    if (needsReservation) {
      const version = await context.propose(['reserve', Math.ceil(MIN_RESERVATION_MS + RESERVATION_FACTOR * this.#lostMs)])
      if (version !== context.machine().data.version) return
    }
    await this.#runAndAppend()
  }

  #isReserved(): boolean {
    const { version, reservedMs } = this.#context.machine().data
    if (reservedMs === 0) return false
    const nowMs = this.#context.ports.clock.now()
    if (this.#reservation.version !== version) this.#reservation = { version, untilMs: nowMs + reservedMs }
    return nowMs < this.#reservation.untilMs
  }

  #proposeCalls(): void {
    this.#dropAbandoned()
    for (const request of this.#queue.splice(0)) proposeCall(this.#context, request)
  }

  async #runAndAppend(): Promise<void> {
    const context = this.#context
    const { clock, random } = context.ports
    const { version } = context.machine().data
    const startMs = clock.now()
    this.#writer.reset()
    const step = this.#migrator.hasStep ? this.#runStep() : null
    const requests = step === null ? this.#runCommands(startMs + MAX_BATCH_MS) : []
    const payload = this.#writer.detach()
    const runMs = clock.now() - startMs
    let applied: number | null
    try {
      applied = await context.append(
        'batch',
        version,
        newStreamId(random),
        [payload],
        requests.map(({ origin }) => origin),
      )
    } catch (error) {
      for (const request of requests) refuse(request, error)
      return context.sleep(POLL_MS)
    }
    if (applied !== null) step?.report()
    const parts = Math.floor(payload.length / context.partBytes)
    // The time for appending is estimated, because the measured one may include a partition. Each further loss adds to the estimate.
    this.#lostMs = applied === null && (runMs >= SLOW_MS || parts > 0) ? this.#lostMs + runMs + parts * SLOW_MS : 0
    const lost = requests.splice(applied ?? 0)
    for (const request of requests) request.done(null)
    for (const request of lost) {
      request.wasProposed = true
      request.isPinned ||= this.#lostMs > 0
    }
    if (lost.length > 0) this.#queue = [...lost, ...this.#queue]
  }

  /** Writes one record for each request that it takes from the queue. */
  #runCommands(untilMs: number): Request[] {
    const { partBytes, ports } = this.#context
    const machine = this.#context.machine()
    const seen = new Set<string>()
    this.#dropAbandoned()
    return machine.withDraft((draft, state) => {
      let count = 0
      let previous = NO_CHANGES
      for (const request of this.#queue) {
        const { call } = request
        const key = keyOf(call)
        applyChanges(state, previous, draft)
        const { result, changes } = machine.isNew(call) && !seen.has(key) ? machine.run(call, draft) : { result: null, changes: NO_CHANGES }
        writeRecord(this.#writer, { call, result, changes })
        if (result?.ok === false) request.failure = result
        seen.add(key)
        previous = changes
        count++
        if (2 * this.#writer.length >= partBytes || ports.clock.now() >= untilMs) break
      }
      return this.#queue.splice(0, count)
    })
  }

  /** A member whose migration fails stops, because its commands expect the new state. */
  #runStep(): Step {
    try {
      const step = this.#migrator.nextStep()
      for (const record of step.records) writeRecord(this.#writer, record)
      return step
    } catch (error) {
      this.#mayMigrate = false
      this.#context.replica[FAIL](error as BalsaError)
      throw error
    }
  }
}

/** Appends the call itself, for every member to run. */
export function proposeCall({ replica }: MemberContext, request: Request): void {
  const options = { forward: true, [AWAITED_BY]: [request.origin] }
  replica.propose(request.bytes, options).then(
    ({ result }) => request.done(result === null ? new BalsaError('SUPERSEDED', 'the cluster has switched to replicating changes') : null),
    (error: unknown) => refuse(request, error),
  )
}

function refuse(request: Request, error: unknown): void {
  const isRefusal = error instanceof BalsaError && error.family === 'refused' && request.wasProposed !== true
  request.done(isRefusal ? error : unknownOutcome(messageOf(error), error))
}
