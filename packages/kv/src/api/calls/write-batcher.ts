/**
 * Sends the puts, deletes, increments and touches of one event-loop iteration as one command, and so in one log entry. The first of an
 * iteration is sent at once, and so is a write with no other in flight. The others are sent at the end of the iteration, or before that if
 * their batch is full or another kind of write follows.
 *
 * Ann puts `a`, Bob increments a counter and Cy publishes a message. Ann's put goes out alone, and the other two as a batch. That is ready
 * before the connection or the replica flushes her put, so all three still share one fsync.
 *
 * Only the attempt is shared. Each write keeps its sequence number, so its call has its own result, deadline and signal, and can be retried
 * alone.
 */
import { addsData, encodeCommand, MAX_BATCH_WRITES, mayJoinBatch, refusalError } from '@balsa/machine/internal'
import type { BalsaError } from '@balsa/raft'
import { type Attempt, type AttemptHandlers, type StoreAnswer, type StoreBackend, type StoreRequest, versionOf } from './backend.js'
import type { CallEnvironment, Sender } from './call.js'
import type { ClientSession } from './client-session.js'
import type { Draft } from './draft.js'

/** The most keys and values in a batch, in bytes, so that it fits the 64 KiB that encoders keep allocated. A larger write is sent alone. */
const MAX_BATCH_BYTES = 60 * 1024

/** A write's place in a batch. It makes the write's first attempt. */
export interface BatchPlace extends Sender {
  /** Returns the same place in the batch's next attempt, or null if that has ended. A member merges it with its pending proposal. */
  again(): BatchPlace | null
}

export class WriteBatcher {
  readonly #environment: CallEnvironment
  /** The batch that later writes can still join. */
  #open: Batch | null = null
  /** Whether this iteration has had its first write. */
  #isGathering = false

  constructor(environment: CallEnvironment) {
    this.#environment = environment
  }

  /** Takes the session's next write, which is ordered and depends on no other. Returns null if the caller must send it now, alone. */
  add(draft: Draft, bytes: number, session: ClientSession, sequence: number): BatchPlace | null {
    const { backend, clock } = this.#environment
    const mayJoin = bytes <= MAX_BATCH_BYTES && mayJoinBatch(draft)
    if (!mayJoin || this.#open?.accepts(bytes, session, sequence) !== true) this.flush()
    if (!mayJoin) return null
    if (!this.#isGathering) {
      this.#isGathering = true
      clock.defer(this.#endIteration)
      return null
    }
    const isAlone = sequence === session.firstUnanswered
    if (isAlone) return null
    this.#open ??= new Batch(backend, session, sequence)
    return this.#open.add(draft, bytes)
  }

  /** Sends the writes that have been gathered. Call it before sending a later write. */
  flush(): void {
    const open = this.#open
    this.#open = null
    open?.send()
  }

  readonly #endIteration = (): void => {
    this.#isGathering = false
    this.flush()
  }
}

/** Writes with consecutive sequence numbers, until they are sent. */
class Batch {
  readonly #session: ClientSession
  readonly #sequence: number
  readonly #writes: Draft[] = []
  readonly #attempt: SharedAttempt
  #bytes = 0

  constructor(backend: StoreBackend, session: ClientSession, sequence: number) {
    this.#session = session
    this.#sequence = sequence
    this.#attempt = new SharedAttempt(backend, this.#writes, null)
  }

  accepts(bytes: number, session: ClientSession, sequence: number): boolean {
    const { length } = this.#writes
    const follows = session === this.#session && sequence === this.#sequence + length && this.#attempt.pending === length
    return follows && length < MAX_BATCH_WRITES && this.#bytes + bytes <= MAX_BATCH_BYTES
  }

  add(draft: Draft, bytes: number): BatchPlace {
    this.#bytes += bytes
    return new Part(this.#attempt, this.#writes.push(draft) - 1)
  }

  send(): void {
    const writes = this.#writes
    writes.length = this.#attempt.endAtGap()
    if (writes.length === 0) return
    const { id, firstUnanswered } = this.#session
    const stamp = { session: id, sequence: this.#sequence, firstUnanswered, isOrdered: true }
    this.#attempt.send({ type: 'write', command: encodeCommand({ type: 'batch', stamp, writes }) })
  }
}

/** One write's share of an attempt. */
class Part implements BatchPlace, Attempt {
  readonly #shared: SharedAttempt
  readonly #at: number

  constructor(shared: SharedAttempt, at: number) {
    this.#shared = shared
    this.#at = at
  }

  attempt(handlers: AttemptHandlers): Attempt {
    this.#shared.join(this.#at, handlers)
    return this
  }

  again(): BatchPlace | null {
    const next = this.#shared.next()
    return next === null ? null : new Part(next, this.#at)
  }

  cancel(): boolean {
    return this.#shared.cancel(this.#at)
  }

  silent(): number | null {
    return this.#shared.silent()
  }
}

/** One attempt to send a batch. */
class SharedAttempt implements AttemptHandlers {
  /** How many writes have joined, and have neither an outcome nor been cancelled. */
  pending = 0
  readonly #backend: StoreBackend
  readonly #writes: readonly Draft[]
  /** The handlers of those writes, by their position in the batch. */
  readonly #handlers: (AttemptHandlers | undefined)[] = []
  /** Null until the batch is complete. */
  #request: StoreRequest | null
  #sent: Attempt | null = null
  #next: SharedAttempt | null = null
  /** Whether it has ended with an unknown outcome. Only then may it be repeated: none of its writes can have been told of a refusal. */
  #isInDoubt = false

  constructor(backend: StoreBackend, writes: readonly Draft[], request: StoreRequest | null) {
    this.#backend = backend
    this.#writes = writes
    this.#request = request
  }

  /** The first write to join a repeated attempt sends it. */
  join(at: number, handlers: AttemptHandlers): void {
    this.#handlers[at] = handlers
    this.pending += 1
    if (this.#request !== null && this.#sent === null) this.send(this.#request)
  }

  /** Returns the attempt that repeats this one's bytes, or null if there is none to join. */
  next(): SharedAttempt | null {
    if (!this.#isInDoubt || this.#next?.pending === 0) return null
    this.#next ??= new SharedAttempt(this.#backend, this.#writes, this.#request)
    return this.#next
  }

  /** Returns how many writes precede the first cancelled one. The cluster would refuse those after the gap, so they are retried. */
  endAtGap(): number {
    const gap = this.#handlers.indexOf(undefined)
    if (gap === -1) return this.#handlers.length
    for (let at = gap; at < this.#handlers.length; at++) this.#end(at)?.onError(retryAlone(), 0)
    return gap
  }

  send(request: StoreRequest): void {
    this.#request = request
    this.#sent = this.#backend.attempt(request, this)
  }

  silent(): number | null {
    return this.#sent?.silent() ?? null
  }

  onAnswer(answer: StoreAnswer): void {
    const result = answer.type === 'result' ? answer.result : null
    if (result?.type === 'refused') return this.onError(refusalError(result.code), null)
    for (let at = 0; at < this.#handlers.length; at++) {
      const own = result?.type === 'series' ? result.results[at] : undefined
      this.#end(at)?.onAnswer(own === undefined ? answer : { type: 'result', result: own })
    }
  }

  onError(error: BalsaError, retryAfterMs: number | null): void {
    this.#isInDoubt = error.family === 'unknown'
    for (const [at, write] of this.#writes.entries()) {
      // A batch can be refused for its size, or because another of its writes adds data. The write then learns its outcome from a retry.
      const mayDiffer =
        error.code === 'NO_SPACE' ? !addsData(write, versionOf(this.#backend)) : error.family === 'refused' && retryAfterMs === null
      if (mayDiffer) this.#end(at)?.onError(retryAlone(), 0)
      else this.#end(at)?.onError(error, retryAfterMs)
    }
  }

  /** A write that has been sent can still take effect while another one needs the attempt. */
  cancel(at: number): boolean {
    if (this.#end(at) === undefined) return false
    return this.#sent === null || (this.pending === 0 && this.#sent.cancel())
  }

  /** Returns the write's handlers, unless it had ended before. */
  #end(at: number): AttemptHandlers | undefined {
    const handlers = this.#handlers[at]
    if (handlers === undefined) return undefined
    this.#handlers[at] = undefined
    this.pending -= 1
    return handlers
  }
}

const retryAlone = (): BalsaError => refusalError('OUT_OF_ORDER')
