/** Decides what a group's leader does next for a move that the list of groups records. Its copy of the list may be stale. */
import type { Configuration, MemberId } from '../base/types.js'
import type { MembershipChange } from '../core/membership-change.js'
import { type HostedMember, lastOf, type Succession } from './group-list.js'
import { asMember } from './member-files.js'

/** `settle`, and the revert that keeps a member, hold only once the configuration is committed. */
export type MoveStep = readonly MembershipChange[] | 'settle' | { readonly kept: MemberId } | 'wait'

interface Facts {
  readonly configuration: Configuration
  /** Whether the list records that the move's target has stopped. */
  readonly hasFailed: boolean
  /** Whether a member runs, and takes the leader's entries. */
  readonly isWorking: (id: MemberId) => boolean
}

export function nextStep(succession: Succession, { configuration, hasFailed, isWorking }: Facts): MoveStep {
  const { members, voters, votersOutgoing, removed } = configuration
  const target = lastOf(succession)
  const present = succession.findLast(({ id }) => members.some((member) => member.id === id))
  if (votersOutgoing.length > 0 || present === undefined) return 'wait'
  // Two of them vote only if the successor was a member before the move.
  const [first, second] = succession.filter(({ id }) => voters.includes(id))
  if (hasFailed && first !== undefined && first !== target && second === undefined) return undo(succession, first, configuration)
  if (removed.includes(target.id)) return 'wait'
  if (first !== undefined && second !== undefined && isWorking(second.id)) return [{ type: 'remove', id: first.id }]
  // A second voter that does not work must first be mended, or be replaced by a successor of its own.
  if (second === target) return 'wait'
  // The core removes the predecessor in the change that promotes the target.
  if (present === target) return voters.includes(target.id) ? 'settle' : 'wait'
  return target.incarnation === 0 ? 'wait' : [{ type: 'replace', id: present.id, member: asMember(target) }]
}

/** Bans the successors of `kept`, even those that were never added. A leader with an older list could otherwise still give one the vote. */
function undo(succession: Succession, kept: HostedMember, configuration: Configuration): MoveStep {
  const changes = succession.slice(succession.indexOf(kept) + 1).flatMap(({ id }) => removalOf(id, configuration))
  return changes.length > 0 ? changes : { kept: kept.id }
}

/** The changes that ban an id, whether or not it is a member. */
export function removalOf(id: MemberId, { members, removed }: Configuration): MembershipChange[] {
  if (removed.includes(id)) return []
  const add = { type: 'add', member: { id, name: '', address: '', clientAddress: '' }, promote: false, witness: false } as const
  return [...(members.some((member) => member.id === id) ? [] : [add]), { type: 'remove', id }]
}
