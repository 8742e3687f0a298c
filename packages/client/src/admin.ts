import type { AlarmsView, CallOptions, MembersView } from '@balsa/kv'
import type { StoreAnswer } from '@balsa/kv/internal'
import type { AdminAnswer, LeaderRequest } from '@balsa/machine/internal'
import { BalsaError, type MembershipChange } from '@balsa/raft'

/** Options of {@link Admin.changeMembership}. */
export interface ChangeMembershipOptions extends CallOptions {
  /** Apply the change even if a majority of the new voters seems unreachable. */
  readonly force?: boolean
}

/** The result of a committed membership change. */
export interface MembershipChanged {
  /** The log index of the new configuration. */
  readonly index: number
  /** Ids of the members that were added or that replace others, in the order of the changes. */
  readonly ids: readonly number[]
}

type SendRequest = (request: LeaderRequest, options: CallOptions) => Promise<StoreAnswer>

/**
 * Cluster administration, served by the leader. A change is applied at most once: if its response is lost, the call rejects with
 * OUTCOME_UNKNOWN, and `members` shows the result. Every call can reject with DEADLINE, ABORTED or STOPPED.
 */
export class Admin {
  readonly #send: SendRequest

  constructor(send: SendRequest) {
    this.#send = send
  }

  /**
   * Returns the leader's view of all members.
   * @example
   * const lagging = (await client.admin.members()).members.filter((member) => member.lag > 0)
   */
  async members(options: CallOptions = {}): Promise<MembersView> {
    return (await this.#answer('members', { type: 'members' }, options)).view
  }

  /**
   * Applies the changes atomically, and resolves when they are committed. The cluster assigns an id to a new member with id 0. Members
   * added with `promote`, and replacements, become voters once they have caught up.
   * @throws MEMBER_EXISTS, MEMBER_UNKNOWN, MEMBER_REMOVED, QUORUM_AT_RISK, INVALID; DEADLINE while another change is pending or a
   * learner lags; OUTCOME_UNKNOWN, LEADERSHIP_LOST.
   * @example
   * await client.admin.changeMembership([{ type: 'remove', id }])
   */
  async changeMembership(changes: readonly MembershipChange[], options: ChangeMembershipOptions = {}): Promise<MembershipChanged> {
    const { force = false, ...call } = options
    const { index, ids } = await this.#answer('changed', { type: 'change', changes, force }, call)
    return { index, ids }
  }

  /**
   * Transfers leadership to `target` (default: the most up-to-date voter), and returns the new leader's id.
   * @throws INVALID if the target is not a voter; TRANSFER_FAILED; OUTCOME_UNKNOWN.
   * @example
   * await client.admin.transferLeadership()
   */
  async transferLeadership(target: number | null = null, options: CallOptions = {}): Promise<number> {
    return (await this.#answer('transferred', { type: 'transfer', target }, options)).leaderId
  }

  /** Returns the active alarms. */
  async alarms(options: CallOptions = {}): Promise<AlarmsView['alarms']> {
    return (await this.#answer('alarms', { type: 'alarms', disarm: false }, options)).alarms
  }

  /** Clears the alarms that operators raised. Returns the cleared alarms and the remaining alarms. Safe to repeat. */
  async disarm(options: CallOptions = {}): Promise<AlarmsView> {
    const { alarms, cleared } = await this.#answer('alarms', { type: 'alarms', disarm: true }, options)
    return { alarms, cleared }
  }

  async #answer<T extends AdminAnswer['type']>(
    type: T,
    request: LeaderRequest,
    options: CallOptions,
  ): Promise<Extract<AdminAnswer, { readonly type: T }>> {
    const answer = await this.#send(request, options)
    if (answer.type === 'admin' && isOf(answer.admin, type)) return answer.admin
    throw new BalsaError('OUTCOME_UNKNOWN', `unexpected response: ${answer.type}`)
  }
}

/** Whether the request is a membership change or leadership transfer, which must not be repeated. */
export const changes = (request: LeaderRequest): boolean => request.type === 'change' || request.type === 'transfer'

const isOf = <T extends AdminAnswer['type']>(answer: AdminAnswer, type: T): answer is Extract<AdminAnswer, { readonly type: T }> =>
  answer.type === type
