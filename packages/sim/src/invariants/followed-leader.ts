import type { Input, RaftCore } from '@balsa/raft/internal'
import type { Before, Observer } from '../world/observer.js'
import type { Life } from '../world/sim-member.js'
import type { ElectionSafety } from './election-safety.js'
import { violate } from './violate.js'

/** Checks that the leader a member follows was elected in that member's current term (Raft paper, section 5.1). */
export class FollowedLeader implements Observer {
  readonly name = 'followed-leader'
  readonly #elections: ElectionSafety

  constructor(elections: ElectionSafety) {
    this.#elections = elections
  }

  moved(life: Life, core: RaftCore, _input: Input, _before: Before): void {
    const { leaderId } = core
    if (leaderId === null) return
    const elected = this.#elections.leaderOf(core.term)
    if (elected === leaderId) return
    violate(
      life.member.world,
      this.name,
      `member ${life.member.id} follows ${leaderId} in term ${core.term}, whose leader is ${elected === undefined ? 'nobody' : elected}`,
    )
  }
}
