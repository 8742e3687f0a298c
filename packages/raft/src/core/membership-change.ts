import type { ErrorCode } from '@balsa/util/internal'
import { type Configuration, formatId, type Member, type MemberId } from '../base/types.js'
import { isJoint } from './membership.js'

/** A membership change. Several changes in one call are applied atomically. */
export type MembershipChange =
  /**
   * Adds a member as a learner. With `promote`, the leader makes it a voter once it has caught up. A witness votes but stores no data, and
   * can never become a full member.
   */
  | { readonly type: 'add'; readonly member: Member; readonly promote: boolean; readonly witness: boolean }
  /** Makes a learner a voter. Refused until it has caught up. */
  | { readonly type: 'promote'; readonly id: MemberId }
  /** Makes a voter a learner. */
  | { readonly type: 'demote'; readonly id: MemberId }
  /** Removes a member. Its id can never be used again. */
  | { readonly type: 'remove'; readonly id: MemberId }
  /**
   * Adds `member` as a learner, which is a witness if member `id` is a witness. Once it has caught up, one joint change promotes it and
   * removes member `id`. It may reuse the address and name of the member that it replaces. A learner is replaced at once, and
   * `member` inherits its pending promotion, if any.
   */
  | { readonly type: 'replace'; readonly id: MemberId; readonly member: Member }
  /** Changes a member's addresses or name. */
  | { readonly type: 'update'; readonly member: Member }

export interface ChangeRefusal {
  readonly refused: ErrorCode
  readonly reason: string
}

export type NextConfiguration = { readonly configuration: Configuration } | ChangeRefusal

const refuse = (refused: ErrorCode, reason: string): ChangeRefusal => ({ refused, reason })

/**
 * Applies the changes to the active configuration, or refuses them with MEMBERSHIP_PENDING, MEMBER_EXISTS, MEMBER_UNKNOWN, MEMBER_REMOVED
 * or INVALID. Any change of voters, even of one, uses joint consensus (paper, section 6), so there is only one rule to get right. The
 * caller checks whether members are reachable and caught up.
 */
export function nextConfiguration(active: Configuration, changes: readonly MembershipChange[]): NextConfiguration {
  if (isJoint(active)) return refuse('MEMBERSHIP_PENDING', 'the previous membership change is still in progress')
  if (changes.length === 0) return refuse('INVALID', 'the list of membership changes is empty')
  const draft = new Draft(active)
  for (const change of changes) {
    const refusal = make(draft, change)
    if (refusal !== null) return refusal
  }
  return draft.votersRefusal() ?? { configuration: draft.configuration() }
}

function make(draft: Draft, change: MembershipChange): ChangeRefusal | null {
  switch (change.type) {
    case 'add':
      return draft.admissionRefusal(change.member, null) ?? draft.admit(change.member, change.witness, change.promote ? null : undefined)
    case 'promote':
      return draft.unknownRefusal(change.id) ?? promote(draft, change.id)
    case 'demote':
      return draft.unknownRefusal(change.id) ?? demote(draft, change.id)
    case 'remove':
      return draft.unknownRefusal(change.id) ?? draft.remove(change.id)
    case 'replace':
      return draft.unknownRefusal(change.id) ?? replace(draft, change.id, change.member)
    case 'update':
      return draft.unknownRefusal(change.member.id) ?? draft.clashRefusal(change.member, null) ?? draft.describe(change.member)
  }
}

function promote(draft: Draft, id: MemberId): ChangeRefusal | null {
  if (draft.voters.has(id)) return refuse('INVALID', `member ${formatId(id)} is a voter already`)
  draft.learners.delete(id)
  draft.voters.add(id)
  const replaced = draft.joining.get(id) ?? null
  draft.joining.delete(id)
  return replaced === null ? null : draft.remove(replaced)
}

function demote(draft: Draft, id: MemberId): ChangeRefusal | null {
  if (!draft.voters.delete(id)) return refuse('INVALID', `member ${formatId(id)} is a learner already`)
  draft.learners.add(id)
  return null
}

function replace(draft: Draft, id: MemberId, member: Member): ChangeRefusal | null {
  if (draft.learners.has(id)) {
    const replaces = draft.joining.get(id)
    return draft.remove(id) ?? draft.admissionRefusal(member, replaces ?? null) ?? draft.admit(member, draft.witnesses.has(id), replaces)
  }
  for (const [other, replaced] of draft.joining) {
    if (replaced === id) return refuse('INVALID', `member ${formatId(id)} is being replaced by member ${formatId(other)} already`)
  }
  return draft.admissionRefusal(member, id) ?? draft.admit(member, draft.witnesses.has(id), id)
}

/** A configuration under construction, in which each member is a voter, a learner or removed. */
class Draft {
  readonly #active: Configuration
  /** All current and new members. Removed ones stay here, because a joint configuration still needs their addresses. */
  readonly #described: Map<MemberId, Member>
  readonly #gone = new Set<MemberId>()
  readonly voters: Set<MemberId>
  readonly learners: Set<MemberId>
  readonly joining: Map<MemberId, MemberId | null>
  readonly witnesses: Set<MemberId>

  constructor(active: Configuration) {
    this.#active = active
    this.#described = new Map(active.members.map((member) => [member.id, member]))
    this.voters = new Set(active.voters)
    this.learners = new Set(active.learners)
    this.joining = new Map(active.joining.map(({ id, replaces }) => [id, replaces]))
    this.witnesses = new Set(active.witnesses)
  }

  #isMember(id: MemberId): boolean {
    return this.voters.has(id) || this.learners.has(id)
  }

  #isRemoved(id: MemberId): boolean {
    return this.#gone.has(id) || this.#active.removed.includes(id)
  }

  unknownRefusal(id: MemberId): ChangeRefusal | null {
    if (this.#isMember(id)) return null
    return this.#isRemoved(id)
      ? refuse('MEMBER_REMOVED', `member ${formatId(id)} was removed`)
      : refuse('MEMBER_UNKNOWN', `the cluster has no member ${formatId(id)}`)
  }

  admissionRefusal(member: Member, replaces: MemberId | null): ChangeRefusal | null {
    const { id } = member
    if (!Number.isSafeInteger(id) || id <= 0) return refuse('INVALID', `a member id is a safe integer greater than 0, not ${id}`)
    if (this.#isMember(id)) return refuse('MEMBER_EXISTS', `member ${formatId(id)} is in the cluster already`)
    if (this.#isRemoved(id))
      return refuse('MEMBER_REMOVED', `member ${formatId(id)} was removed: an id is never used again, choose another one`)
    return this.clashRefusal(member, replaces)
  }

  clashRefusal(member: Member, except: MemberId | null): ChangeRefusal | null {
    for (const other of this.#described.values()) {
      if (other.id === member.id || other.id === except || !this.#isMember(other.id)) continue
      for (const field of ['address', 'name'] as const) {
        if (member[field] === '' || member[field] !== other[field]) continue
        return refuse('MEMBER_EXISTS', `member ${formatId(other.id)} has the ${field} ${JSON.stringify(member[field])} already`)
      }
    }
    return null
  }

  /** Adds a learner. If `replaces` is undefined, it is not promoted automatically. */
  admit(member: Member, witness: boolean, replaces: MemberId | null | undefined): null {
    this.#described.set(member.id, member)
    this.learners.add(member.id)
    if (witness) this.witnesses.add(member.id)
    if (replaces !== undefined) this.joining.set(member.id, replaces)
    return null
  }

  describe(member: Member): null {
    this.#described.set(member.id, member)
    return null
  }

  remove(id: MemberId): null {
    this.voters.delete(id)
    this.learners.delete(id)
    this.joining.delete(id)
    this.#gone.add(id)
    for (const [other, replaces] of this.joining) if (replaces === id) this.joining.set(other, null)
    return null
  }

  votersRefusal(): ChangeRefusal | null {
    if (this.voters.size === 0) return refuse('INVALID', 'no voter would remain')
    const witnesses = [...this.voters].filter((id) => this.witnesses.has(id)).length
    if (witnesses === this.voters.size) return refuse('INVALID', 'only witnesses would vote: no voter would hold the data')
    // With a majority of witnesses, an entry could commit with only one copy of its command even while most members with data are up.
    if (witnesses > this.voters.size - witnesses) return refuse('INVALID', 'more witnesses than members with data would vote')
    return null
  }

  configuration(): Configuration {
    const { voters } = this.#active
    const joint = voters.length !== this.voters.size || voters.some((id) => !this.voters.has(id))
    const votersOutgoing = joint ? voters : []
    const staying = new Set<MemberId>([...this.voters, ...votersOutgoing, ...this.learners])
    const gone = [...this.#gone].filter((id) => !staying.has(id))
    return {
      members: [...this.#described.values()].filter(({ id }) => staying.has(id)),
      voters: [...this.voters],
      votersOutgoing,
      learners: [...this.learners],
      joining: [...this.joining].map(([id, replaces]) => ({ id, replaces })),
      witnesses: [...this.witnesses].filter((id) => staying.has(id)),
      removed: [...this.#active.removed, ...gone].sort((a, b) => a - b),
    }
  }
}
