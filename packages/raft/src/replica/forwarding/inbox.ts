/**
 * The leader's side of forwarding, for one term: it decides each command once, and answers every duplicate with that decision. Synchronous
 * and free of I/O.
 *
 * Nothing here needs to be durable. A command is valid in one term only, and a restarted member never leads the same term again.
 */
import { invariant, NumberMap } from '@balsa/util/internal'
import type { MemberId, Term } from '../../base/types.js'
import type { Forward, ForwardOutcome, ForwardResponse } from '../../wire/replica-messages.js'

/** How many streams (one per run of the sender) keep their outcomes. An older stream keeps only its `floor`. */
const LIVE_STREAMS = 2

interface Stream {
  readonly origin: MemberId
  readonly id: number
  /** Lower sequence numbers are ignored. */
  floor: number
  highest: number
  /** Outcomes by sequence number, null while undecided. Refusals are kept too, or a duplicate of a refused command could be appended. */
  readonly outcomes: NumberMap<ForwardOutcome | null>
  unsent: ForwardResponse['outcomes'][number][]
}

export interface InboundCommand {
  readonly stream: Stream
  readonly sequence: number
  readonly payload: Uint8Array
}

export class ForwardInbox {
  readonly term: Term
  readonly #streams = new Map<MemberId, Stream[]>()
  #withResponses: Stream[] = []

  constructor(term: Term) {
    this.term = term
  }

  get hasResponses(): boolean {
    return this.#withResponses.length > 0
  }

  /** Returns the commands that are new; the caller must `decide` each. */
  receive(origin: MemberId, message: Forward): InboundCommand[] {
    // Ignore another term's commands without refusing them: an earlier copy may have been appended. The sender learns from the log.
    if (message.term !== this.term) return []
    const stream = this.#streamOf(origin, message.stream)
    raiseFloor(stream, message.floor)
    const fresh: InboundCommand[] = []
    for (const { sequence, payload } of message.commands) {
      if (sequence < stream.floor) continue
      const known = stream.outcomes.get(sequence)
      if (known === undefined) {
        stream.outcomes.set(sequence, null)
        stream.highest = Math.max(stream.highest, sequence)
        fresh.push({ stream, sequence, payload })
      } else if (known !== null) {
        this.#respond(stream, sequence, known)
      }
    }
    return fresh
  }

  decide({ stream, sequence }: InboundCommand, outcome: ForwardOutcome): void {
    invariant(sequence < stream.floor || stream.outcomes.get(sequence) === null, 'the leader decides a forwarded command once')
    if (sequence >= stream.floor) stream.outcomes.set(sequence, outcome)
    this.#respond(stream, sequence, outcome)
  }

  takeResponses(): { readonly to: MemberId; readonly response: ForwardResponse }[] {
    const streams = this.#withResponses
    this.#withResponses = []
    return streams.map((stream) => {
      const outcomes = stream.unsent
      stream.unsent = []
      return { to: stream.origin, response: { type: 'forwardResponse', term: this.term, stream: stream.id, outcomes } }
    })
  }

  #respond(stream: Stream, sequence: number, outcome: ForwardOutcome): void {
    if (stream.unsent.push({ sequence, outcome }) === 1) this.#withResponses.push(stream)
  }

  #streamOf(origin: MemberId, id: number): Stream {
    const streams = this.#streams.get(origin) ?? []
    const known = streams.findLast((stream) => stream.id === id)
    if (known !== undefined) return known
    const retired = streams.at(-LIVE_STREAMS)
    if (retired !== undefined) raiseFloor(retired, retired.highest + 1)
    const stream: Stream = { origin, id, floor: 0, highest: 0, outcomes: new NumberMap(), unsent: [] }
    this.#streams.set(origin, [...streams, stream])
    return stream
  }
}

function raiseFloor(stream: Stream, floor: number): void {
  const { outcomes } = stream
  if (floor - stream.floor > outcomes.size) {
    for (const sequence of outcomes.keys()) if (sequence < floor) outcomes.delete(sequence)
  } else {
    for (let sequence = stream.floor; sequence < floor; sequence++) outcomes.delete(sequence)
  }
  stream.floor = Math.max(stream.floor, floor)
}
