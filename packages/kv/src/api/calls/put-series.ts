/**
 * Sends waiting messages as one command, and so in one log entry. A message is sent at once if no other is in flight. Otherwise it joins
 * a series, which is sent when those in flight have ended, when it is full, or when another write follows it. The rest of a burst is sent
 * at the end of the same event-loop iteration, so that a burst takes one round trip.
 *
 * Ann's message to `chat` is in flight when Bob and Cy publish theirs. Those two then go out as one series, and get a revision each.
 *
 * Only first attempts are shared. Each put keeps its sequence number, so its call has its own result, deadline and signal, and is retried
 * alone.
 */
import {
  encodeCommand,
  MAX_SERIES_PUTS,
  MAX_SESSION_RESULTS,
  type PutSeriesCommand,
  refusalError,
  type WriteStamp,
} from '@balsa/machine/internal'
import type { BalsaError } from '@balsa/raft'
import { hasRule } from '@balsa/raft/internal'
import type { Attempt, AttemptHandlers, StoreAnswer, StoreBackend, StoreRequest } from './backend.js'
import type { CallEnvironment, Sender } from './call.js'
import type { ClientSession } from './client-session.js'
import type { Draft } from './draft.js'

/** The most keys and values in a series, in bytes. It is far below the limit on a write. A larger put is sent alone. */
const MAX_SERIES_BYTES = 64 * 1024

interface Position {
  readonly session: ClientSession
  readonly sequence: number
}

interface Part {
  readonly put: PutSeriesCommand['puts'][number]
  /** The put as a command of its own. */
  readonly request: StoreRequest
  readonly handlers: AttemptHandlers
}

export class PutSeries {
  readonly #environment: CallEnvironment
  /** The series that later puts can still join. */
  #open: SharedAttempt | null = null
  /** The shared attempts that have not ended, including the open one. */
  #pending = 0
  #isSendDue = false

  constructor(environment: CallEnvironment) {
    this.#environment = environment
  }

  /** Returns what makes the first attempt of the session's next write. Without a `position`, the write is sent alone. */
  senderFor(draft: Draft, position: Position | null): Sender {
    const { backend } = this.#environment
    const mayShare = draft.sharesEntry === true && position !== null && hasRule(backend.clusterVersion ?? 1, 'putSeries')
    if (!mayShare || draft.type !== 'put' || draft.ttlMs === undefined) {
      this.#sendNow()
      return backend
    }
    const put = { key: draft.key, value: draft.value, ttlMs: draft.ttlMs }
    return { attempt: (request, handlers) => this.#add({ put, request, handlers }, position) }
  }

  #add(part: Part, { session, sequence }: Position): Attempt {
    if (this.#open?.accepts(part, session.id, sequence) === true) return this.#open.add(part)
    this.#sendNow()
    const stamp = { session: session.id, sequence, firstUnanswered: session.firstUnanswered, isOrdered: true }
    this.#open = new SharedAttempt(this.#environment.backend, stamp, this.#ended)
    const attempt = this.#open.add(part)
    this.#pending += 1
    if (this.#pending === 1) this.#sendNow()
    return attempt
  }

  /** Defers, because the calls that have just ended may publish again, and a failure may end the open series' calls too. */
  readonly #ended = (): void => {
    this.#pending -= 1
    if (this.#pending <= 1 && this.#open !== null) this.#sendAfterIteration()
  }

  #sendNow(): void {
    if (this.#open === null) return
    this.#send()
    this.#sendAfterIteration()
  }

  #sendAfterIteration(): void {
    if (this.#isSendDue) return
    this.#isSendDue = true
    this.#environment.clock.defer(() => {
      this.#isSendDue = false
      this.#send()
    })
  }

  #send(): void {
    const open = this.#open
    this.#open = null
    open?.send()
  }
}

/** One attempt for puts with consecutive sequence numbers. */
class SharedAttempt {
  readonly #backend: StoreBackend
  readonly #stamp: WriteStamp
  readonly #onEnd: () => void
  readonly #parts: Part[] = []
  /** The parts that have neither an outcome nor been cancelled. */
  readonly #pending = new Set<Part>()
  #bytes = 0
  #sent: Attempt | null = null

  constructor(backend: StoreBackend, stamp: WriteStamp, onEnd: () => void) {
    this.#backend = backend
    this.#stamp = stamp
    this.#onEnd = onEnd
  }

  accepts(part: Part, session: number, sequence: number): boolean {
    const { length } = this.#parts
    const follows = session === this.#stamp.session && sequence === this.#stamp.sequence + length && this.#pending.size === length
    // The series acknowledges only the results that had arrived when it was opened.
    const hasRoom = sequence - this.#stamp.firstUnanswered < MAX_SESSION_RESULTS
    return follows && hasRoom && length < MAX_SERIES_PUTS && this.#bytes + bytesOf(part) <= MAX_SERIES_BYTES
  }

  add(part: Part): Attempt {
    this.#parts.push(part)
    this.#pending.add(part)
    this.#bytes += bytesOf(part)
    return { cancel: () => this.#cancel(part), silent: () => this.#sent?.silent() ?? null }
  }

  /** Sends the puts before the first one that has been cancelled. The cluster would refuse those after the gap, so they are retried. */
  send(): void {
    const gap = this.#parts.findIndex((part) => !this.#pending.has(part))
    for (const part of gap === -1 ? [] : this.#parts.splice(gap))
      if (this.#end(part)) part.handlers.onError(refusalError('OUT_OF_ORDER'), 0)
    const [first, second] = this.#parts
    if (first === undefined) return
    this.#sent = this.#backend.attempt(second === undefined ? first.request : this.#seriesRequest(), {
      onAnswer: (answer) => this.#answered(answer),
      onError: (error, retryAfterMs) => this.#failed(error, retryAfterMs),
    })
  }

  #seriesRequest(): StoreRequest {
    return { type: 'write', command: encodeCommand({ type: 'putSeries', stamp: this.#stamp, puts: this.#parts.map(({ put }) => put) }) }
  }

  #answered(answer: StoreAnswer): void {
    const result = answer.type === 'result' ? answer.result : null
    if (result?.type === 'refused' && this.#parts.length > 1) return this.#failed(refusalError(result.code), null)
    for (const [at, part] of this.#parts.entries()) {
      const own = result?.type === 'series' ? result.results[at] : undefined
      if (this.#end(part)) part.handlers.onAnswer(own === undefined ? answer : { type: 'result', result: own })
    }
  }

  #failed(error: BalsaError, retryAfterMs: number | null): void {
    // A series can be refused for one of its keys, or for its size. Each put then learns its own outcome from a retry.
    const isRetried = error.family === 'refused' && this.#parts.length > 1
    for (const part of this.#parts) if (this.#end(part)) part.handlers.onError(error, retryAfterMs ?? (isRetried ? 0 : null))
  }

  /** A put that has been sent can still take effect while another one needs the attempt. */
  #cancel(part: Part): boolean {
    if (!this.#end(part)) return false
    return this.#sent === null || (this.#pending.size === 0 && this.#sent.cancel())
  }

  /** Returns false if the part had ended before. */
  #end(part: Part): boolean {
    if (!this.#pending.delete(part)) return false
    if (this.#pending.size === 0) this.#onEnd()
    return true
  }
}

const bytesOf = ({ put }: Part): number => put.key.length + put.value.length
