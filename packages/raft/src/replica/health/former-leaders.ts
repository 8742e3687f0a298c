import type { MemberId } from '../../base/types.js'
import type { ConsensusCore } from '../consensus-core.js'
import type { SlownessPolicy } from './slowness.js'

interface FormerLeader {
  term: number
  sinceMs: number
  /** Whether it became leader again within the cool-down of its previous term, and has not led for a whole cool-down since. */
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
    const { coolDownMs } = this.#policy
    const coolsDownUntilMs = nowMs + coolDownMs
    if (record?.term === term) {
      record.coolsDownUntilMs = coolsDownUntilMs
      record.hasReturned &&= nowMs - record.sinceMs < coolDownMs
    } else {
      const hasReturned = nowMs < (record?.coolsDownUntilMs ?? -Infinity)
      this.#records.set(leaderId, { term, sinceMs: nowMs, hasReturned, coolsDownUntilMs })
    }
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
