import type { MemberId } from '../../base/types.js'
import type { ConsensusCore } from '../consensus-core.js'
import type { SlownessPolicy } from './slowness.js'

interface FormerLeader {
  term: number
  /** Whether it became leader again within the cool-down of its previous term. */
  hasReturned: boolean
  coolsDownUntilMs: number
}

/**
 * Keeps leadership from returning again and again to a member that cannot hold it, such as one in a crash loop. A member that has lost
 * leadership twice in quick succession must be healthy for a whole cool-down. Every member keeps this record, because any may lead next.
 */
export class FormerLeaders {
  readonly #core: ConsensusCore
  readonly #policy: SlownessPolicy
  readonly #records = new Map<MemberId, FormerLeader>()

  constructor(core: ConsensusCore, policy: SlownessPolicy) {
    this.#core = core
    this.#policy = policy
  }

  /** Called after each iteration of a follower. */
  follows(leaderId: MemberId, nowMs: number): void {
    const { term } = this.#core
    const record = this.#records.get(leaderId)
    const coolsDownUntilMs = nowMs + this.#policy.coolDownMs
    if (record?.term === term) record.coolsDownUntilMs = coolsDownUntilMs
    else this.#records.set(leaderId, { term, hasReturned: nowMs < (record?.coolsDownUntilMs ?? -Infinity), coolsDownUntilMs })
  }

  /** Called on a leader after each measurement window. Restarts the cool-down of a barred peer that is not healthy. */
  checkHealth(nowMs: number): void {
    for (const { id, health, lastContactMs } of this.#core.peers()) {
      const record = this.#records.get(id)
      const isHealthy = health === 'healthy' && nowMs - lastContactMs < this.#policy.windowMs
      if (record !== undefined && !isHealthy && this.isBarred(id, nowMs)) record.coolsDownUntilMs = nowMs + this.#policy.coolDownMs
    }
  }

  isBarred(id: MemberId, nowMs: number): boolean {
    const record = this.#records.get(id)
    return record?.hasReturned === true && nowMs < record.coolsDownUntilMs
  }
}
