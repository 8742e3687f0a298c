/**
 * Sends a store's writes as one ordered stream of batches, in the order in which they are added. `CallOrder` decides when that is.
 *
 * The first write of an event-loop iteration is sent at once, and so is one with no other in flight. The others are sealed at the end of
 * the iteration, or before that if their batch is full or another kind of write follows. That is before the connection or the replica
 * flushes the first, so all still share one fsync.
 *
 * The state machine refuses a write until the previous one has a result or lies below `firstUnanswered`, so batches can be pipelined
 * through any member. Suppose that `put('a')` is write 5 of the session, and `put('b')` write 6. If 5 is lost in a leader change, 6 is
 * refused with OUT_OF_ORDER, and is retried after 5. If the caller of 5 gives up instead, the retry of 6 says that 6 is the first write
 * without a response. The cluster then applies it, and refuses a late copy of 5.
 *
 * After a failure, new writes wait and only the oldest batch retries. Each response then releases two more retries, so the number of
 * attempts stays linear in the batches in flight. A member that reports a timeout is the exception: it still has the proposals, and merges
 * retries with them only until they are applied. All batches then retry at once, in order, so that none enters the log twice.
 */
import { MAX_SESSION_RESULTS } from '@balsa/machine/internal'
import type { BalsaError } from '@balsa/raft'
import { Line, WriteWindow } from '@balsa/raft/internal'
import { invariant } from '@balsa/util/internal'
import { Batch, type BatchOwner, isRetrying, mayShare, type Stage, timedOutAtMember, type Write } from './batch.js'
import type { Call, CallEnvironment, CallLine } from './call.js'
import type { ClientSession } from './client-session.js'
import { FullDisk } from './full-disk.js'
import type { SessionKeeper } from './session-keeper.js'

const RETRIES_PER_RESPONSE = 2

export class WriteStream implements CallLine, BatchOwner {
  /** The writes that wait or are in flight. */
  size = 0
  readonly fullDisk: FullDisk
  readonly #environment: CallEnvironment
  readonly #keeper: SessionKeeper
  readonly #window: WriteWindow
  readonly #waiting: Line<Write>
  /** Whether `#waiting` is out of order, because writes have returned from an expired session. */
  #needsSorting = false
  #lastPosition = 0
  /** The batches without a result, in sequence order. All belong to one session. Only the last can be open. */
  readonly #batches: Batch[] = []
  #open: Batch | null = null
  /** Whether this event-loop iteration has had its first write. */
  #isGathering = false
  /** The number of batches whose stage is `failed`, `held` or `probing`. */
  #retrying = 0
  /** The latest error of an oldest batch, while batches are retried. */
  #lastError: BalsaError | null = null
  /** Whether the oldest batch is retrying after a member reported a timeout. */
  #isRejoining = false

  /** `heldCalls` returns the reads and writes that wait for their turn. */
  constructor(environment: CallEnvironment, keeper: SessionKeeper, maxInFlight: number, heldCalls: () => readonly Call[]) {
    this.#environment = environment
    this.#keeper = keeper
    this.#window = new WriteWindow(environment.clock, maxInFlight)
    this.#waiting = new Line(environment.clock)
    this.fullDisk = new FullDisk(environment, () => (this.#retrying === 0 ? [] : this.calls), heldCalls)
  }

  get calls(): Write[] {
    return [...this.#batches.flatMap(({ awaited }) => awaited), ...this.#waiting.keys()]
  }

  /** The error that holds up the writes, or null. */
  get lastError(): BalsaError | null {
    return this.#lastError ?? this.#keeper.lastError
  }

  add(write: Write): void {
    if (this.size === 0) this.#window.reset()
    const mayJoin = this.#waiting.size === 0 && this.#hasRoom && this.#open?.accepts(write) === true
    this.size += 1
    write.line = this
    write.position = ++this.#lastPosition
    if (mayJoin) this.#open?.add(write)
    else this.#waiting.add(write, null)
    this.fullDisk.unblockSoon()
  }

  remove(write: Write): void {
    this.size -= 1
    const { carrier } = write
    if (carrier === null) this.#waiting.remove(write)
    else if (write.wasTooSlow && carrier instanceof Batch && carrier.sealed !== null) this.#measure(carrier, write.deadlineMs, 0)
    if (this.#waiting.size === 0) this.#keeper.needNone()
  }

  /** Sends all retries and waiting writes that may be sent now. `hasProgressed` means that the cluster has just responded to a batch. */
  pump(hasProgressed = false): void {
    if (this.#retrying > 0) this.#release(hasProgressed ? RETRIES_PER_RESPONSE : 0)
    if (this.#retrying > 0 || this.#waiting.size === 0) return
    const session = this.#keeper.need()
    if (session === null || session !== (this.#batches[0]?.session ?? session)) return
    if (this.#needsSorting) this.#sortWaiting()
    while (this.#hasRoom) {
      const write = this.#waiting.take()?.key
      if (write === undefined) return
      this.#gather(write, session)
    }
  }

  /** The cluster keeps the results from the oldest batch on, and only so many. */
  get #hasRoom(): boolean {
    const oldest = this.#batches[0]
    const span = oldest === undefined ? 0 : oldest.session.nextSequence + (this.#open?.length ?? 0) - oldest.sequence
    return this.size - this.#waiting.size < this.#window.size && span < MAX_SESSION_RESULTS
  }

  #gather(write: Write, session: ClientSession): void {
    if (this.#open?.accepts(write) === true) return this.#open.add(write)
    this.#seal()
    this.#open = new Batch(this.#environment, this, session, session.nextSequence)
    this.#open.add(write)
    const isAlone = this.#batches.push(this.#open) === 1
    if (!mayShare(write)) return this.#seal()
    if (!this.#isGathering) this.#environment.clock.defer(this.#endIteration)
    if (!this.#isGathering || isAlone) this.#seal()
    this.#isGathering = true
  }

  readonly #endIteration = (): void => {
    this.#isGathering = false
    this.#seal()
  }

  #seal(): void {
    const batch = this.#open
    if (batch === null) return
    this.#open = null
    batch.session.nextSequence += batch.length
    batch.sealed = { begunMs: this.#environment.clock.now(), sessionMs: this.#keeper.now(), responsesBefore: this.#window.responses }
    this.#send(batch, 'sent')
  }

  #send(batch: Batch, stage: 'sent' | 'probing'): void {
    this.#setStage(batch, stage)
    // The batch before it has been given up, which only a new `firstUnanswered` tells the cluster.
    batch.send(this.#batches[0]?.sequence ?? batch.sequence, stage === 'probing' && batch.lastError?.code === 'OUT_OF_ORDER')
  }

  responded(batch: Batch): void {
    this.#measure(batch, batch.deadlineMs, batch.length)
    this.fullDisk.responded(batch)
  }

  /** `responses` is 0 if the write has timed out. */
  #measure({ sealed }: Batch, deadlineMs: number, responses: number): void {
    invariant(sealed !== null, 'only a batch that has been sent is measured')
    const turn = { begunMs: sealed.begunMs, deadlineMs, responsesBefore: sealed.responsesBefore }
    this.#window.ended(turn, responses > 0, responses)
    this.#waiting.turnEnded(turn, responses > 0)
  }

  ended(batch: Batch, parts: readonly Batch[]): void {
    if (batch === this.#open) this.#open = null
    if (parts.length > 0) this.#batches.splice(this.#batches.indexOf(batch) + 1, 0, ...parts)
    for (const part of parts) this.#setStage(part, 'held')
    this.#setStage(batch, 'ended')
    this.#batches.splice(this.#batches.indexOf(batch), 1)
    this.fullDisk.unblockSoon()
  }

  sessionExpired(session: ClientSession, unapplied: readonly Write[]): void {
    this.#keeper.expired(session)
    for (const write of unapplied) {
      write.carrier = null
      this.#waiting.add(write, null)
      this.#needsSorting = true
    }
  }

  #sortWaiting(): void {
    this.#needsSorting = false
    for (const write of this.#waiting.keys().sort((a, b) => a.position - b.position)) {
      this.#waiting.remove(write)
      this.#waiting.add(write, null)
    }
  }

  failed(batch: Batch): void {
    const isOldest = batch === this.#batches[0]
    this.#setStage(batch, 'failed')
    if (isOldest) this.#lastError = batch.lastError
    if (isOldest || !timedOutAtMember(batch)) this.#isRejoining = false
    // The oldest batch may be sent again in this event-loop iteration.
    if (isOldest) this.fullDisk.oldestFailed(batch.lastError)
    else this.fullDisk.unblockSoon()
  }

  retryDue(batch: Batch): void {
    this.#setStage(batch, 'held')
    this.#release(0)
    if (this.#isRejoining) this.#release(Number.POSITIVE_INFINITY, timedOutAtMember)
  }

  /** Retries `held` batches in order: the oldest, and up to `limit` others. Stops at a later one that is `failed`, or fails `mayRetry`. */
  #release(limit: number, mayRetry: (batch: Batch) => boolean = () => true): void {
    let left = limit
    for (const batch of this.#batches) {
      const isOldest = batch === this.#batches[0]
      if (!isOldest && (left === 0 || batch.stage === 'failed')) return
      if (batch.stage !== 'held') continue
      if (isOldest) this.#isRejoining = timedOutAtMember(batch)
      else if (mayRetry(batch)) left -= 1
      else return
      this.#send(batch, isOldest ? 'probing' : 'sent')
    }
  }

  #setStage(batch: Batch, stage: Stage): void {
    invariant(batch.stage !== 'ended', 'a batch ends once')
    this.#retrying += Number(isRetrying(stage)) - Number(isRetrying(batch.stage))
    batch.stage = stage
    if (this.#retrying === 0) this.#lastError = null
    invariant(this.#retrying >= 0 && this.#retrying <= this.#batches.length, 'only batches in flight are retried')
  }
}
