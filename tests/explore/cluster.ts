/**
 * The states of the whole cluster, and the step from one to the next.
 *
 * The network is the set of all messages that were ever sent. Any of them may arrive at any later step, once, often or never. That covers
 * every order, loss and duplication.
 */
import { isAllowed } from './actions.js'
import { type Bounds, idsOf, type Preparation } from './bounds.js'
import { checkDurableBeforeCommitted, checkElectable, checkLogMatching } from './checks.js'
import { checkLeaderCompleteness, Histories, type History } from './history.js'
import { type Delivery, type MemberState, MemberStates, type Move, type Transition } from './member-states.js'

export interface ClusterState {
  /** Member 1 is first. */
  readonly members: readonly MemberState[]
  readonly history: History
  readonly network: readonly Delivery[]
}

/** Sees each move that is made, and the messages that it sends. */
export type Observer = (move: Move, sent: readonly Delivery[]) => void

export class Cluster {
  readonly states: MemberStates
  readonly #bounds: Bounds
  readonly #histories: Histories

  constructor(bounds: Bounds, merges: boolean) {
    this.#bounds = bounds
    this.states = new MemberStates(bounds, merges)
    this.#histories = new Histories(bounds)
  }

  /** The state after the scenario's preparation, with an empty network. */
  start(observe?: Observer): ClusterState {
    const members = idsOf(this.#bounds).map((id) => this.states.initial(id))
    let state: ClusterState = { members, history: this.#histories.empty, network: [] }
    for (const preparation of this.#bounds.preparation) state = this.#prepare(state, preparation, observe)
    return { ...state, history: this.#histories.withoutCounts(state.history) }
  }

  /** Completes writes first and then delivers messages in order, like `stabilize` in a golden script. */
  #prepare(start: ClusterState, { member, action, reaches }: Preparation, observe?: Observer): ClusterState {
    let state = start
    const queue: Delivery[] = []
    let move: Move | undefined = this.states.moveOf(member, action)
    while (move !== undefined) {
      const transition = this.transitionOf(state, move)
      state = { ...this.#take(state, move, transition), network: [] }
      observe?.(move, transition.sent)
      queue.push(...transition.sent.filter((delivery) => reaches.includes(delivery.member)))
      const own = state.members.flatMap(({ moves }) => moves)
      move = own.find((each) => each.action.type === 'persist' && reaches.includes(each.member)) ?? queue.shift()
    }
    return state
  }

  /** Every move that is possible in this state. */
  movesOf({ members, history, network }: ClusterState): Move[] {
    const moves: Move[] = [...network]
    for (const member of members) {
      for (const move of member.moves) if (isAllowed(this.#bounds, history.facts.counts, move.action)) moves.push(move)
    }
    return moves
  }

  transitionOf({ members }: ClusterState, move: Move): Transition {
    return this.states.transition(members[move.member - 1] as MemberState, move)
  }

  /** Makes one move, and no other. Throws a Violation. */
  step(state: ClusterState, move: Move): ClusterState {
    const transition = this.transitionOf(state, move)
    return { ...this.#take(state, move, transition), network: [...new Set([...state.network, ...transition.sent])] }
  }

  /**
   * Makes one move, and then every delivery that changes no member, such as that of a repeated heartbeat. Those only add messages, which
   * rules nothing out, so the search need not try them in every order. Throws a Violation.
   */
  advance(state: ClusterState, move: Move, transition: Transition, observe?: Observer): ClusterState {
    const { members, history } = this.#take(state, move, transition)
    const network = state.network.slice()
    const add = (from: Move, sent: readonly Delivery[]): void => {
      const before = network.length
      for (const delivery of sent) if (!network.includes(delivery)) network.push(delivery)
      if (from === move || network.length > before) observe?.(from, sent)
    }
    add(move, transition.sent)
    for (let at = 0; at < network.length; at++) {
      const delivery = network[at] as Delivery
      // The older messages were already delivered to the members that have not changed.
      if (at < state.network.length && delivery.member !== move.member) continue
      const { isIdle, sent } = this.states.transition(members[delivery.member - 1] as MemberState, delivery)
      if (isIdle && sent.length > 0) add(delivery, sent)
    }
    if (!this.#bounds.losesOldTerms) return { members, history, network }
    const isCurrent = ({ member, action }: Delivery): boolean => action.message.term >= (members[member - 1]?.summary.durableTerm ?? 0)
    return { members, history, network: network.filter(isCurrent) }
  }

  #take(state: ClusterState, move: Move, transition: Transition): Omit<ClusterState, 'network'> {
    if (transition.violation !== null) throw transition.violation
    const members = state.members.with(move.member - 1, transition.next)
    const history = this.#histories.after(state.history, transition)
    if (transition.changesLog || transition.makesHistory) {
      const summaries = members.map(({ summary }) => summary)
      const before = (state.members[move.member - 1] as MemberState).summary
      if (history !== state.history) checkLeaderCompleteness(history, summaries)
      if (transition.isLeaderCommit) checkDurableBeforeCommitted(summaries, before, transition.next.summary)
      if (transition.changesLog) checkLogMatching(summaries, transition.next.summary)
      checkElectable(summaries)
    }
    return { members, history }
  }
}
