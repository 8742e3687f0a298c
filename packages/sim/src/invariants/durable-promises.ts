import type { LogIndex, Message } from '@balsa/raft'
import type { RaftCore } from '@balsa/raft/internal'
import type { Observer } from '../world/observer.js'
import type { Life } from '../world/sim-member.js'
import { violate } from './violate.js'

/** For this long after a vote or acknowledgement, the member is a preferred crash victim. */
const FRESH_MS = 50

/**
 * Checks that a member sends nothing that its disk does not hold: a message's term, a granted vote, or acknowledged entries (Raft paper,
 * figure 2: "updated on stable storage before responding"). Acknowledged entries must also match the leader's.
 */
export class DurablePromises implements Observer {
  readonly name = 'durable-promises'

  sends(life: Life, core: RaftCore, messages: readonly Message[]): void {
    for (const message of messages) {
      this.#check(life, message)
      if (message.type === 'appendEntriesResponse' && message.rejected === null) this.#agrees(life, core, message)
    }
  }

  /** Checks that the follower's log matches the leader's at the acknowledged index. */
  #agrees({ member }: Life, core: RaftCore, { to, term, matchIndex }: Extract<Message, { type: 'appendEntriesResponse' }>): void {
    const leader = member.world.member(to).life?.core?.inner
    if (leader === undefined || leader.role !== 'leader' || leader.term !== term || core.term !== term) return
    const own = core.termAt(matchIndex)
    const theirs = leader.termAt(matchIndex)
    if (matchIndex <= leader.lastIndex && (own === null || theirs === null || own === theirs)) return
    violate(
      member.world,
      this.name,
      `member ${member.id} acknowledges entry ${matchIndex} of term ${own} to leader ${to}, whose log has term ${theirs} there and ends at ${leader.lastIndex}`,
    )
  }

  #check(life: Life, message: Message): void {
    const { member } = life
    const { world } = member
    // Read each field once. Message types have different shapes, so property access is slow.
    const { type, term } = message
    if (type === 'requestVote' && message.preVote) return
    if (type === 'requestVoteResponse' && message.preVote && message.granted) return
    const log = member.disk.durableLog()
    const { hardState } = log
    if (term > hardState.term)
      violate(world, this.name, `member ${member.id} sends ${type} of term ${term}, its disk says ${log.describe()}`)
    if (term < hardState.term) return
    const { votedFor } = hardState
    if (type === 'requestVote' && votedFor !== member.id) {
      violate(world, this.name, `candidate ${member.id} asks for votes in term ${term} before its own is durable: ${log.describe()}`)
    }
    if (type === 'requestVoteResponse' && message.granted) {
      member.promisedUntilMs = world.nowMs + FRESH_MS
      if (votedFor !== message.to)
        violate(world, this.name, `member ${member.id} grants ${message.to} a vote in term ${term}, its disk says ${log.describe()}`)
    }
    if (type === 'appendEntriesResponse' && message.rejected === null) {
      member.promisedUntilMs = world.nowMs + FRESH_MS
      if (message.matchIndex > Math.max(log.lastIndex, log.snapshotIndex)) {
        violate(world, this.name, `member ${member.id} acknowledges entries up to ${message.matchIndex}, its disk holds ${log.describe()}`)
      }
    }
    if (type === 'installSnapshotResponse' && message.installed) {
      member.promisedUntilMs = world.nowMs + FRESH_MS
      const held = Math.max(log.lastIndex, log.snapshotIndex) as LogIndex
      if (message.snapshotIndex > held)
        violate(
          world,
          this.name,
          `member ${member.id} says that snapshot ${message.snapshotIndex} is installed, its disk holds ${log.describe()}`,
        )
    }
  }
}
