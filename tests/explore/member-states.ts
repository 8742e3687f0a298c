/**
 * The states of single members, and the transitions between them. The core runs each action once in each state, however many states of
 * the cluster contain that state. It gets there by a replay of the actions that first led there, so no core is ever copied.
 */
import { BalsaError } from '@balsa/util/internal'
import { ZERO_INDEX } from '../../packages/raft/src/base/types.js'
import type { Message } from '../../packages/raft/src/core/messages.js'
import { type Action, actionsOf, limitOf } from './actions.js'
import { type Bounds, hasSnapshots } from './bounds.js'
import { checkStep, Violation } from './checks.js'
import { NEUTRAL } from './fields.js'
import { fingerprinter, textOf } from './fingerprint.js'
import { Member, type Output } from './member.js'
import { type Summary, summaryOf } from './summary.js'

/** An action of one member. Equal ones share an object. */
export interface Move {
  readonly id: number
  readonly member: number
  readonly action: Action
}

export interface Delivery extends Move {
  readonly action: { readonly type: 'receive'; readonly message: Message }
}

export interface MemberState {
  readonly id: number
  /** How the state was first reached. Null for an initial state. */
  readonly origin: { readonly state: MemberState; readonly action: Action } | null
  readonly summary: Summary
  readonly isBeyondBounds: boolean
  readonly moves: readonly Move[]
  /** By the id of the move. */
  readonly transitions: Map<number, Transition>
}

export interface Transition {
  readonly action: Action
  readonly next: MemberState
  readonly sent: readonly Delivery[]
  readonly reads: Output['reads']
  readonly violation: Violation | null
  readonly changesLog: boolean
  /** Whether the member was leader, and has committed more. */
  readonly isLeaderCommit: boolean
  readonly makesHistory: boolean
  /** Whether it changes nothing, although it may send messages. */
  readonly isIdle: boolean
}

/** A duplicated request adds to a queue each time it arrives, so the queue needs a bound too. */
const MAX_QUEUED = 2
/** A leadership transfer that fails skips this many round numbers. */
const SKIPPED_ROUNDS = 2 ** 32

export class MemberStates {
  readonly #bounds: Bounds
  readonly #merges: boolean
  readonly #fingerprintOf: (member: Member) => string
  readonly #states = new Map<string, MemberState>()
  readonly #moves = new Map<string, Move>()
  /** A member that is in each state, as long as no action has taken it elsewhere. It saves a replay. */
  readonly #ready = new Map<MemberState, Member>()
  #count = 0

  /** Without `merges`, each sequence of actions has a state of its own, and the fingerprint decides nothing. */
  constructor(bounds: Bounds, merges: boolean) {
    this.#bounds = bounds
    this.#merges = merges
    this.#fingerprintOf = fingerprinter(bounds)
  }

  initial(id: number): MemberState {
    return this.#stateOf(new Member(id, this.#bounds), null)
  }

  moveOf(member: number, action: Action): Move {
    const key = textOf([member, action])
    const move = this.#moves.get(key) ?? { id: this.#moves.size, member, action: withNeutralFields(action) }
    this.#moves.set(key, move)
    return move
  }

  transition(state: MemberState, move: Move): Transition {
    let transition = state.transitions.get(move.id)
    if (transition === undefined) {
      transition = this.#run(state, move.action)
      state.transitions.set(move.id, transition)
    }
    return transition
  }

  #deliveryOf(sent: Message): Delivery {
    const message = 'keepFrom' in sent && !hasSnapshots(this.#bounds) ? { ...sent, keepFrom: ZERO_INDEX } : sent
    return this.moveOf(message.to, { type: 'receive', message }) as Delivery
  }

  #replay({ origin, summary }: MemberState): Member {
    if (origin === null) return new Member(summary.id, this.#bounds)
    const member = this.#replay(origin.state)
    member.take(origin.action)
    return member
  }

  #run(state: MemberState, action: Action): Transition {
    const member = this.#ready.get(state) ?? this.#replay(state)
    this.#ready.delete(state)
    const before = state.summary
    try {
      const { messages, reads } = member.take(action)
      const next = this.#stateOf(member, { state, action })
      this.#ready.set(next, member)
      const after = next.summary
      if (next !== state) checkStep(before, after)
      const commits = after.commitIndex > before.commitIndex
      const isLimited = limitOf(this.#bounds, action.type) < Infinity
      const makesHistory = commits || (after.isLeader && !before.isLeader) || reads.length > 0 || isLimited
      return {
        action,
        next,
        sent: messages.map((message) => this.#deliveryOf(message)),
        reads,
        violation: null,
        changesLog: next !== state && textOf(before.log) !== textOf(after.log),
        isLeaderCommit: commits && before.isLeader && before.term === after.term && action.type !== 'crash',
        makesHistory,
        isIdle: next === state && !makesHistory,
      }
    } catch (error) {
      const nothing = { sent: [], reads: [], changesLog: false, isLeaderCommit: false, makesHistory: false, isIdle: false }
      return { action, next: state, violation: asViolation(before.id, error), ...nothing }
    }
  }

  #stateOf(member: Member, origin: MemberState['origin']): MemberState {
    const fingerprint = this.#fingerprintOf(member)
    const known = this.#states.get(fingerprint)
    if (known !== undefined) return known
    const state: MemberState = {
      id: this.#count++,
      origin,
      summary: summaryOf(member),
      isBeyondBounds: this.#isBeyondBounds(member),
      moves: actionsOf(this.#bounds, member).map((action) => this.moveOf(member.driven.id, action)),
      transitions: new Map(),
    }
    if (this.#merges) this.#states.set(fingerprint, state)
    return state
  }

  /** Each duplicate of a ReadIndex request can start a round, so there may be only as many as the reads, ticks and repairs need. */
  #isBeyondBounds(member: Member): boolean {
    if (member.driven.core === null) return false
    const { terms, reads, ticksMs, lostLogs, preparation } = this.#bounds
    const { term, reads: pending } = member.state
    const prepared = preparation.filter(({ action }) => action.type === 'read' || action.type === 'wait')
    const maxRounds = reads + ticksMs.length + lostLogs + prepared.length
    if (term > terms || pending.currentRound % SKIPPED_ROUNDS > maxRounds) return true
    return pending.pending > MAX_QUEUED
  }
}

function asViolation(id: number, error: unknown): Violation {
  if (error instanceof Violation) return error
  if (error instanceof BalsaError) return new Violation('no failed assertion', `member ${id} stops with ${error.code}: ${error.message}`)
  throw error
}

function withNeutralFields<T>(value: T): T {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value
  if (Array.isArray(value)) return value.map(withNeutralFields) as T
  const entries = Object.entries(value).map(([key, field]) => [key, key in NEUTRAL ? NEUTRAL[key]?.value : withNeutralFields(field)])
  return Object.fromEntries(entries) as T
}
