/**
 * Checks progress from a state of a snapshot scenario. The messages in flight are lost, and then nothing fails: the members must converge
 * without a write, and then commit one. So must each quorum of two, while the third member stays down.
 *
 * A member campaigns only if none of the group leads, because a new leader would end a stalled transfer.
 */
import type { Action } from './actions.js'
import { type Bounds, hasSnapshots, idsOf, WAIT_MS } from './bounds.js'
import { isQuorum, Violation } from './checks.js'
import type { MemberState, MemberStates, Move } from './member-states.js'
import type { Summary } from './summary.js'

/** How many waits and elections a group may need. The waits outlast the longest retransmission timeout. */
const MAX_ROUNDS = 12
/** More moves than this without any time passing count as an endless exchange. */
const MAX_MOVES = 1000
const DRIVER_ACTIONS: ReadonlySet<Action['type']> = new Set(['persist', 'verify'])

const keyOf = (group: readonly MemberState[]): string => group.map(({ id }) => id).join()
const byLog = ({ log: a }: Summary, { log: b }: Summary): number => (b.at(-1)?.term ?? 0) - (a.at(-1)?.term ?? 0) || b.length - a.length

/** The leader with the highest term. */
function leaderOf(group: readonly MemberState[]): Summary | undefined {
  const leaders = group.map(({ summary }) => summary).filter(({ isLeader }) => isLeader)
  return leaders.sort((a, b) => b.term - a.term)[0]
}

/** Whether a leader and all its members in the group have committed its whole log, and at least up to `index`. */
function hasConverged(group: readonly MemberState[], index: number): boolean {
  const leader = leaderOf(group)
  if (leader === undefined || leader.log.length < index) return false
  const isMember = ({ id }: Summary): boolean => leader.configuration.members.some((member) => member.id === id)
  return group.every(({ summary }) => !isMember(summary) || (summary.term === leader.term && summary.commitIndex === leader.log.length))
}

export class Progress {
  readonly #bounds: Bounds
  readonly #states: MemberStates
  /** The groups from which the continuation is known to succeed. */
  readonly #good = new Set<string>()

  constructor(bounds: Bounds, states: MemberStates) {
    this.#bounds = bounds
    this.#states = states
  }

  /** Throws a Violation. */
  check(members: readonly MemberState[]): void {
    if (!hasSnapshots(this.#bounds) || this.#good.has(keyOf(members))) return
    for (const down of idsOf(this.#bounds)) {
      const isEnough = members.every(({ summary }) => isQuorum(summary.configuration, (id) => id !== down))
      if (isEnough) this.#checkGroup(members.toSpliced(down - 1, 1))
    }
    this.#checkGroup(members)
  }

  #checkGroup(start: readonly MemberState[]): void {
    const group = [...start]
    const passed = [keyOf(group)]
    const isKnown = (): boolean => this.#good.has(passed.at(-1) ?? '')
    const reach = (goal: string, index: number): void => {
      for (let round = 0; !hasConverged(group, index); round++) {
        if (round === MAX_ROUNDS) this.#fail(group, `do not ${goal} within ${MAX_ROUNDS * WAIT_MS} ms`)
        this.#advance(group)
      }
    }
    if (isKnown()) return
    this.#settle(group, null)
    passed.push(keyOf(group))
    if (!isKnown()) {
      reach('converge', 0)
      passed.push(keyOf(group))
    }
    if (!isKnown()) {
      const { id, log } = leaderOf(group) as Summary
      this.#settle(group, this.#states.moveOf(id, { type: 'propose' }))
      reach('commit', log.length + 1)
    }
    for (const key of passed) this.#good.add(key)
  }

  /** Lets time pass on the leader. Without one, the member with the best log campaigns. */
  #advance(group: MemberState[]): void {
    const leader = leaderOf(group)
    const candidates = group.map(({ summary }) => summary).filter(({ mayCampaign }) => mayCampaign)
    const id = (leader ?? candidates.sort(byLog)[0])?.id
    if (id !== undefined) this.#settle(group, this.#states.moveOf(id, { type: leader === undefined ? 'timeout' : 'wait' }))
  }

  /** Makes the move, and then completes all I/O and delivers the group's messages in order. */
  #settle(group: MemberState[], first: Move | null): void {
    const queue: Move[] = first === null ? [] : [first]
    for (let moves = 0; moves < MAX_MOVES; moves++) {
      const move = group.flatMap((member) => member.moves).find(({ action }) => DRIVER_ACTIONS.has(action.type)) ?? queue.shift()
      if (move === undefined) return
      const at = group.findIndex(({ summary }) => summary.id === move.member)
      if (at === -1) continue
      const { next, sent, violation } = this.#states.transition(group[at] as MemberState, move)
      if (violation !== null) this.#fail(group, `run into "${violation.message}"`)
      group[at] = next
      queue.push(...sent)
    }
    this.#fail(group, 'exchange messages endlessly')
  }

  #fail(group: readonly MemberState[], what: string): never {
    throw new Violation('progress', `members ${group.map(({ summary }) => summary.id).join(' and ')} ${what} if nothing fails from here on`)
  }
}
