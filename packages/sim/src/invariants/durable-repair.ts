import type { Message } from '@balsa/raft'
import type { RaftCore, RequestVote } from '@balsa/raft/internal'
import type { Observer } from '../world/observer.js'
import type { Life, SimMember } from '../world/sim-member.js'
import type { Ledger } from './ledger.js'
import { violate } from './violate.js'

/**
 * Checks three rules of self-repair:
 * - After a log reset, a member supports no candidate (itself included) that lacks an entry committed before the member stopped.
 * - A member whose directory was rolled back acts on no peer's message.
 * - A member that stopped because its state diverged never runs on the same files again.
 */
export class DurableRepair implements Observer {
  readonly name = 'repair-keeps-promises'
  readonly #ledger: Ledger
  readonly #members = new Map<SimMember, { generation: number; committed: number; owed: number }>()

  constructor(ledger: Ledger) {
    this.#ledger = ledger
  }

  started({ member }: Life): void {
    const { generation, isRolledBack, isDiverged } = member.repair
    if (isDiverged) violate(member.world, 'diverged-stays-down', `member ${member.id} starts again on the files that have diverged`)
    const known = this.#members.get(member)
    if (known === undefined) this.#members.set(member, { generation, committed: 0, owed: 0 })
    else if (isRolledBack) known.owed = 0
    else if (known.generation !== generation) Object.assign(known, { generation, owed: known.committed })
  }

  heard({ member }: Life, core: RaftCore, message: Message): void {
    if (member.repair.isRolledBack) {
      violate(member.world, 'rollback-detected', `member ${member.id} runs on an older copy and acts on a message of ${message.from}`)
    }
    const known = this.#members.get(member)
    if (known !== undefined) known.committed = this.#ledger.committedIndex
    if (message.type === 'requestVote' && !message.preVote && core.term === message.term && core.votedFor === message.from) {
      this.#check(member, message)
    }
  }

  sends({ member }: Life, _core: RaftCore, messages: readonly Message[]): void {
    if (member.repair.generation > 0) for (const message of messages) if (message.type === 'requestVote') this.#check(member, message)
  }

  #check(member: SimMember, { from, lastLogIndex, lastLogTerm }: RequestVote): void {
    const owed = this.#members.get(member)?.owed ?? 0
    if (owed === 0 || member.wiped || (lastLogTerm - (this.#ledger.committed[owed] ?? 0) || lastLogIndex - owed) >= 0) return
    violate(member.world, this.name, `after a reset member ${member.id} supports candidate ${from}, which lacks committed entry ${owed}`)
  }
}
