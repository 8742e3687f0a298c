/** The membership calls of one replica. They work on any member, and retry until their deadline while there is no stable leader. */
import { memberIdOf } from '@balsa/host/internal'
import type { MemberDetail } from '@balsa/kv'
import { asMemberId, BalsaError, type Clock, type MemberId, type MembershipChange, type Random, type Replica } from '@balsa/raft'
import {
  type AnyStateMachine,
  atLeader,
  changesAtLeader,
  drawId,
  type LeaderCall,
  type MemberFront,
  retryCall,
  transfersAtLeader,
} from '@balsa/raft/internal'
import { memberDetails } from '@balsa/service/internal'
import type { MembershipCall, MembershipAdmin } from '../embedded/membership-requests.js'

interface Ports {
  readonly clock: Clock
  readonly random: Random
  readonly token: string
  readonly electionTimeoutMs: number
}

const TRANSIENT: ReadonlySet<string> = new Set(['NO_LEADER', 'NOT_LEADER', 'TRANSFER_IN_PROGRESS', 'MEMBERSHIP_PENDING', 'UNAVAILABLE'])

export class ReplicaFront implements MemberFront, MembershipAdmin {
  readonly replica: Replica
  readonly machine: AnyStateMachine
  /** Forwards a membership change to the leader once, without retries. */
  readonly forwardChange: Replica['changeMembership']
  readonly #ports: Ports
  readonly #members: LeaderCall<null, readonly MemberDetail[]>
  readonly #transfer: LeaderCall<MemberId | null, MemberId>

  constructor(replica: Replica, machine: AnyStateMachine, ports: Ports) {
    const { clock, electionTimeoutMs } = ports
    this.replica = replica
    this.machine = machine
    this.#ports = ports
    this.forwardChange = changesAtLeader(replica, clock)
    this.#transfer = transfersAtLeader(replica, clock)
    this.#members = atLeader(replica, clock, 'balsa.member.list', async (_request, options) => {
      await replica.readIndex(options)
      if (replica.role === 'leader') return memberDetails(replica.status(), clock.now(), electionTimeoutMs)
      throw new BalsaError('NOT_LEADER', 'the leader is not connected, or runs a release that cannot list the members')
    })
  }

  members({ timeoutMs }: MembershipCall): Promise<readonly MemberDetail[]> {
    const shouldRetry = ({ code, family }: BalsaError): boolean => TRANSIENT.has(code) || family === 'unknown'
    return retryCall(this.#ports.clock, { timeoutMs }, (options) => this.#members(null, options), shouldRetry)
  }

  changeMembership(changes: readonly MembershipChange[], timeoutMs: number): Promise<void> {
    return this.change(changes, { timeoutMs })
  }

  async change(changes: readonly MembershipChange[], { timeoutMs, force = false }: MembershipCall): Promise<void> {
    const { replica } = this
    const untilMs = this.#ports.clock.now() + timeoutMs
    await replica.waitFor('caught-up', { untilMs })
    const identified = changes.map((change) => this.#withId(change))
    // Do not retry a promotion after UNAVAILABLE. That code can also mean that the learner lags, which can last a long time.
    const promotes = changes.some(({ type }) => type === 'promote')
    const shouldRetry = ({ code }: BalsaError): boolean => TRANSIENT.has(code) && !(promotes && code === 'UNAVAILABLE')
    const leaves = changes.some((change) => change.type === 'remove' && change.id === replica.id)
    try {
      await retryCall(this.#ports.clock, { untilMs, force }, (options) => this.forwardChange(identified, options), shouldRetry)
    } catch (error) {
      if (!(leaves && error instanceof BalsaError && error.family === 'unknown' && (await this.#isRemovedBy(untilMs)))) throw error
    }
    if (!leaves) await this.#refresh(untilMs)
  }

  async transfer(target: MemberId | null, { timeoutMs }: MembershipCall): Promise<void> {
    const untilMs = this.#ports.clock.now() + timeoutMs
    await retryCall(this.#ports.clock, { untilMs }, (options) => this.#transfer(target, options))
    await this.#refresh(untilMs)
  }

  /** Waits until this member has caught up, so that the next `status` shows the change. Ignores errors: the change has succeeded. */
  #refresh(untilMs: number): Promise<void> {
    return this.replica.waitFor('caught-up', { untilMs }).catch(() => undefined)
  }

  /**
   * Resolves to whether this member learns of its own removal by `untilMs`. The leader disconnects a removed member before responding, so
   * the request's outcome is unknown. But peers report only committed removals, so their report proves that the request succeeded.
   */
  #isRemovedBy(untilMs: number): Promise<boolean> {
    const { clock } = this.#ports
    return new Promise((resolve) => {
      const timer = clock.setTimer(untilMs - clock.now(), () => resolve(false))
      void this.replica.closed.then((reason) => {
        timer.cancel()
        resolve(reason?.code === 'REMOVED')
      })
    })
  }

  /** Assigns the ID of a member to add. A new name gets `Replica.idOf(name)`. A name used before gets a random ID: IDs are never reused. */
  #withId(change: MembershipChange): MembershipChange {
    if ((change.type !== 'add' && change.type !== 'replace') || change.member.id !== 0) return change
    const derived = memberIdOf(this.#ports.token, change.member.name)
    const isUsed = change.type === 'replace' || this.replica.status().configuration.removed.includes(derived)
    return { ...change, member: { ...change.member, id: isUsed ? asMemberId(drawId(this.#ports.random)) : derived } }
  }
}
