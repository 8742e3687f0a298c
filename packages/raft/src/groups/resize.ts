/** Decides what a group's leader does next for a resize that the list of groups records. Its copy of the list may be stale. */
import type { Configuration, MemberId } from '../base/types.js'
import type { MembershipChange } from '../core/membership-change.js'
import type { ListedGroup } from './group-list.js'
import { asMember } from './member-files.js'
import { removalOf } from './moves.js'

/** The members that have got their votes, and those that can never be added again. It holds only once the configuration is committed. */
interface Resized {
  readonly joined: readonly MemberId[]
  readonly left: readonly MemberId[]
}

/** A member never stops leaving, and its id is then banned. So an older list makes a leader do nothing that a newer one forbids. */
export function nextResizeStep(
  { votes, joining = [], leaving = [] }: ListedGroup,
  configuration: Configuration,
  isWorking: (id: MemberId) => boolean,
): readonly MembershipChange[] | Resized | 'wait' {
  const { members, voters, votersOutgoing, removed } = configuration
  if (votersOutgoing.length > 0) return 'wait'
  const joined = joining.filter((id) => voters.includes(id))
  const left = leaving.filter((id) => removed.includes(id))
  if (joined.length + left.length > 0) return { joined, left }
  const staying = voters.filter((id) => !leaving.includes(id))
  const mayLoseVoters = 2 * staying.filter(isWorking).length > staying.length
  const removals = leaving.filter((id) => mayLoseVoters || !voters.includes(id)).flatMap((id) => removalOf(id, configuration))
  if (removals.length > 0) return removals
  const isNew = (id: MemberId): boolean => !removed.includes(id) && members.every((member) => member.id !== id)
  const added = votes.flat().filter(({ id, incarnation }) => joining.includes(id) && incarnation !== 0 && isNew(id))
  return added.length === 0 ? 'wait' : added.map((member) => ({ type: 'add', member: asMember(member), promote: true, witness: false }))
}
