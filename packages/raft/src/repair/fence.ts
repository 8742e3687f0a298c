/**
 * Lets a member X that can no longer trust its term, vote or log restart with an empty log. X acknowledges nothing meanwhile.
 *
 *  1. X sends the leader a ReadIndex request with a fresh nonce. A response in term T proves that a majority without X was still in T after
 *     X stopped. So every leader of a later term is elected after that, and has never heard from X's old log.
 *  2. X responds to a heartbeat with term T + 1. The leader steps down and the others hold an election (see `isResetRequest`).
 *  3. X repeats the request. A response in a term F > T proves that a majority without X has committed an entry of term F.
 *
 * X then starts in term F with its vote given to F's leader, and with F as its vote floor. That covers all of its old promises:
 *
 *  - Acknowledgements. They all date from terms below F, so whatever they helped to commit precedes F's first entry. X votes only for logs
 *    that reach term F, and does not campaign until its own log does.
 *  - Votes in terms up to F. X never votes in those terms again.
 *  - Votes in later terms. Those candidates asked before F's first entry existed. A majority accepted that entry while still in term F, and
 *    refuses them, so they cannot win whatever X does.
 *  - No leader of term F or later has a match index for the old log, and all of them ignore delayed acknowledgements of older terms.
 *
 * Only the core's own messages are used. The nonce is in the range that keeps the leader from counting X in the majority.
 */
import { FIRST_UNCOUNTED_REQUEST, type Message } from '../core/messages.js'
import { asTerm, type MemberId, type Term } from '../base/types.js'

interface Leadership {
  readonly term: Term
  readonly leader: MemberId
}

export class Fence {
  /** The term and leader that step 3 (see above) confirmed. Null until then. Step 3 is repeated with each later leader. */
  result: Leadership | null = null
  readonly #id: MemberId
  readonly #nonce: number
  #heard: Leadership | null = null
  #confirmed: Term | null = null

  constructor(id: MemberId, nonce: number) {
    this.#id = id
    this.#nonce = FIRST_UNCOUNTED_REQUEST + (nonce % FIRST_UNCOUNTED_REQUEST)
  }

  /** Whether step 1 is done: a majority has confirmed a leader without this member. */
  get hasMajority(): boolean {
    return this.#confirmed !== null
  }

  receive(message: Message): void {
    const { term, from: leader } = message
    const isFromLeader = message.type === 'heartbeat' || message.type === 'appendEntries'
    if (isFromLeader && term > (this.#heard?.term ?? 0)) this.#heard = { term, leader }
    if (message.type !== 'readIndexResponse' || message.request !== this.#nonce || typeof message.index !== 'number') return
    this.#confirmed ??= term
    if (term > this.#confirmed) this.result = { term, leader }
  }

  /** Returns the message to send now, if any. `mayDepose` allows step 2, which makes the leader step down. */
  next(mayDepose: boolean): Message | null {
    if (this.#heard === null || this.#heard.term <= (this.result?.term ?? 0)) return null
    const { term, leader: to } = this.#heard
    const from = this.#id
    if (this.#confirmed === null || term > this.#confirmed) return { type: 'readIndexRequest', from, to, term, request: this.#nonce }
    return mayDepose ? { type: 'heartbeatResponse', from, to, term: asTerm(term + 1), round: 0, stamp: 0, health: 'unhealthy' } : null
  }
}
