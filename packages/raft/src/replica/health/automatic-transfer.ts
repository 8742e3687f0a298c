import { BalsaError } from '../../base/errors.js'
import type { Clock } from '../../ports/clock.js'
import type { MemberId } from '../../base/types.js'
import type { ConsensusCore } from '../consensus-core.js'
import type { EventHub } from '../events.js'
import { FormerLeaders } from './former-leaders.js'
import type { Reach } from './reach.js'
import { type SlownessPolicy, SlownessMeter, TransferDecider } from './slowness.js'
import type { TransferTable } from '../calls/transfers.js'

export interface AutomaticTransferParts {
  readonly core: ConsensusCore
  readonly clock: Clock
  readonly events: EventHub
  readonly transfers: TransferTable
  readonly reach: Reach
  /** Passes the transfer to the core. */
  readonly request: (ref: number, target: MemberId) => void
}

/** Reports this member's health (slowness.ts) to the core, and transfers leadership if it is slow or badly connected (reach.ts). */
export class AutomaticTransfer {
  /** Why this member should not lead regardless of its speed, or null. */
  unfit: string | null = null
  readonly #parts: AutomaticTransferParts
  readonly #meter: SlownessMeter
  readonly #decider: TransferDecider
  readonly #formerLeaders: FormerLeaders

  constructor(parts: AutomaticTransferParts, policy: SlownessPolicy) {
    this.#parts = parts
    this.#meter = new SlownessMeter(policy, parts.clock.now())
    this.#decider = new TransferDecider(policy)
    this.#formerLeaders = new FormerLeaders(parts.core, policy)
  }

  /** Called when a log write starts. Writes complete in order. */
  writeBegan(nowMs: number): void {
    this.#meter.writeBegan(nowMs)
  }

  writeEnded(nowMs: number): void {
    this.#meter.writeEnded(nowMs)
  }

  timerFired(latenessMs: number): void {
    this.#meter.timerFired(latenessMs)
  }

  /** Called after each iteration of the driver. */
  update(nowMs: number): void {
    const { core, reach } = this.#parts
    if (core.role === 'follower' && core.leaderId !== null) this.#formerLeaders.follows(core.leaderId, nowMs)
    const better = core.role === 'leader' ? reach.betterLeader(nowMs, this.#formerLeaders) : null
    if (better !== null) this.#transferTo(better, 'a member that this leader cannot reach is connected to the target')
    if (!this.#meter.advance(nowMs)) return
    const health = this.unfit === null ? this.#meter.health : 'slow'
    core.reportHealth(health)
    if (core.role !== 'leader') return
    this.#formerLeaders.checkHealth(nowMs)
    const candidates = core.peers().map(({ id, health, matchIndex, lastContactMs, state, role }) => ({
      id,
      health,
      matchIndex,
      lastContactMs,
      eligible: role === 'voter' && state === 'replicate',
    }))
    const target = this.#decider.decide(health, core.term, candidates, nowMs)
    if (target !== null) this.#transferTo(target, this.unfit ?? this.#meter.reason)
  }

  #transferTo(target: MemberId, reason: string): void {
    const { events, transfers, request } = this.#parts
    events.emit({ type: 'automaticTransfer', target, reason, outcome: 'begun' })
    transfers
      .add({}, (ref) => request(ref, target))
      .then(
        () => events.emit({ type: 'automaticTransfer', target, reason, outcome: 'done' }),
        (error: unknown) => {
          if (error instanceof BalsaError && error.code === 'STOPPED') return
          events.emit({ type: 'automaticTransfer', target, reason, outcome: 'failed' })
        },
      )
  }
}
