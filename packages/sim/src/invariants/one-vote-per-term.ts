import type { Message } from '@balsa/raft'
import type { RaftCore } from '@balsa/raft/internal'
import type { Observer } from '../world/observer.js'
import type { Life, SimMember } from '../world/sim-member.js'
import { violate } from './violate.js'

/**
 * Checks that a member votes for at most one candidate per term, across restarts (Raft paper, figure 2 and section 5.2). It observes both
 * durable votes and sent ones.
 */
export class OneVotePerTerm implements Observer {
  readonly name = 'one-vote-per-term'
  /** For each member, the candidate that it voted for in each term, on disk or in a message. */
  readonly #votes = new Map<number, Map<number, number>>()

  sends(life: Life, core: RaftCore, messages: readonly Message[]): void {
    for (const message of messages) {
      const { type } = message
      if (type === 'requestVoteResponse' && message.granted && !message.preVote) this.#vote(life.member, message.term, message.to)
      else if (type === 'requestVote' && !message.preVote) this.#vote(life.member, message.term, core.id)
    }
  }

  synced(member: SimMember): void {
    // Ignore the old log, which stays on disk during the first steps of a log reset. Votes from before a reset are tracked separately.
    if (member.repair.generation > 0 && member.repair.isResetting) return
    const { term, votedFor } = member.disk.durableLog().hardState
    if (votedFor !== null) this.#vote(member, term, votedFor)
  }

  #vote(member: SimMember, term: number, candidate: number): void {
    // Exempt a wiped member: it has forgotten its votes, and its peers must ignore its new votes.
    if (member.wiped) return
    // Track votes separately after each log reset. Earlier votes can no longer elect a leader, which `election-safety` checks.
    const key = member.id * 1024 + member.repair.generation
    const votes = this.#votes.getOrInsertComputed(key, () => new Map())
    const earlier = votes.get(term)
    if (earlier !== undefined && earlier !== candidate) {
      violate(member.world, this.name, `member ${member.id} voted for ${earlier} and for ${candidate} in term ${term}`)
    }
    votes.set(term, candidate)
  }
}
