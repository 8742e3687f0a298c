/** What has happened in the cluster so far, as far as the properties and the bounds depend on it. It is part of the searched state. */
import { type Counts, limitOf } from './actions.js'
import type { Bounds } from './bounds.js'
import { Violation } from './checks.js'
import type { Transition } from './member-states.js'
import { type KnownEntry, mayBeSame, type Summary } from './summary.js'

interface Facts {
  readonly counts: Counts
  /** The leader of each term that has had one. */
  readonly leaders: Readonly<Record<number, number>>
  /** The committed entries, each with the term of the member that committed it first. */
  readonly committed: readonly { readonly entry: KnownEntry; readonly inTerm: number }[]
  /** For each read, how many entries were committed when it began. 0 once it is confirmed. */
  readonly reads: readonly number[]
}

/** Equal facts share one object, which remembers what follows from each transition. */
export interface History {
  readonly id: number
  readonly facts: Facts
  readonly after: Map<Transition, History>
}

export class Histories {
  readonly empty: History
  readonly #bounds: Bounds
  readonly #known = new Map<string, History>()

  constructor(bounds: Bounds) {
    this.#bounds = bounds
    this.empty = this.#intern({ counts: {}, leaders: {}, committed: [], reads: [] })
  }

  /** Records a member's transition. Throws a Violation if it contradicts the history. */
  after(history: History, transition: Transition): History {
    if (!transition.makesHistory) return history
    let next = history.after.get(transition)
    if (next === undefined) {
      next = this.#intern(this.#record(history.facts, transition))
      history.after.set(transition, next)
    }
    return next
  }

  /** Forgets the actions and reads of the preparation, which the bounds do not count. */
  withoutCounts({ facts }: History): History {
    return this.#intern({ ...facts, counts: {}, reads: [] })
  }

  #intern(facts: Facts): History {
    const key = JSON.stringify({ ...facts, counts: Object.entries(facts.counts).map(String).sort() })
    const history = this.#known.get(key) ?? { id: this.#known.size, facts, after: new Map() }
    this.#known.set(key, history)
    return history
  }

  #record(facts: Facts, transition: Transition): Facts {
    const { type } = transition.action
    const member = transition.next.summary
    const isLimited = limitOf(this.#bounds, type) < Infinity
    return {
      counts: isLimited ? { ...facts.counts, [type]: (facts.counts[type] ?? 0) + 1 } : facts.counts,
      leaders: member.isLeader ? recordLeader(facts, member) : facts.leaders,
      committed: recordCommits(facts, member),
      reads: recordReads(facts, transition),
    }
  }
}

function recordLeader({ leaders }: Facts, { id, term }: Summary): Facts['leaders'] {
  const other = leaders[term] ?? id
  if (other !== id) throw new Violation('election safety', `members ${other} and ${id} have both led term ${term}`)
  return { ...leaders, [term]: id }
}

function recordCommits(facts: Facts, { id, term, log, commitIndex }: Summary): Facts['committed'] {
  const committed = [...facts.committed]
  for (const [at, entry] of log.slice(0, commitIndex).entries()) {
    const first = (committed[at] ??= { entry, inTerm: term })
    if (!mayBeSame(first.entry, entry)) throw new Violation('state machine safety', `member ${id} has committed another entry ${at + 1}`)
  }
  return committed
}

function recordReads(facts: Facts, { action, reads }: Transition): Facts['reads'] {
  const begun = action.type === 'read' ? [...facts.reads, facts.committed.length] : [...facts.reads]
  for (const { ref, index } of reads) {
    const needed = begun[ref] ?? 0
    if (index < needed) throw new Violation('linearizable reads', `a read may run at ${index}, but ${needed} was committed before it began`)
    begun[ref] = 0
  }
  return begun
}

/** Every leader has the entries that were committed in earlier terms, also those that a deposed leader commits after its election. */
export function checkLeaderCompleteness({ facts }: History, members: readonly Summary[]): void {
  for (const { id, isLeader, term, log } of members) {
    if (!isLeader) continue
    const at = facts.committed.findIndex(
      ({ entry, inTerm }, each) => inTerm < term && !(log[each] !== undefined && mayBeSame(log[each], entry)),
    )
    if (at >= 0) throw new Violation('leader completeness', `leader ${id} of term ${term} lacks the committed entry ${at + 1}`)
  }
}
