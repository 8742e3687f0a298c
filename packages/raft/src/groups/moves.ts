/** Decides what a group's leader does next for a move that the list of groups records. Its copy of the list may be stale. */
import type { Configuration } from '../base/types.js'
import type { MembershipChange } from '../core/membership-change.js'
import { lastOf, type Succession } from './group-list.js'
import { asMember } from './member-files.js'

/** `settle` holds only once `configuration` is committed. */
export function nextStep(succession: Succession, configuration: Configuration): MembershipChange | 'settle' | 'wait' {
  const { members, voters, votersOutgoing, removed } = configuration
  const target = lastOf(succession)
  const present = succession.findLast(({ id }) => members.some((member) => member.id === id))
  if (votersOutgoing.length > 0 || present === undefined || removed.includes(target.id)) return 'wait'
  // Two of them vote only if the successor was a member before the move.
  const [first, second] = succession.filter(({ id }) => voters.includes(id))
  if (first !== undefined && second !== undefined) return { type: 'remove', id: first.id }
  // The core removes the predecessor in the change that promotes the target.
  if (present === target) return voters.includes(target.id) ? 'settle' : 'wait'
  return target.incarnation === 0 ? 'wait' : { type: 'replace', id: present.id, member: asMember(target) }
}
