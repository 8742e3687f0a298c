/** Reads from the list how a move has ended. */
import { BalsaError } from '@balsa/util/internal'
import { type HostedMember, type ListedGroup, type Succession, unknownGroup } from './group-list.js'
import { quoted } from './local-groups.js'

/**
 * Returns true if the vote has moved, the error if it has not, and undefined while that is open. `before` and `moved` are the group and
 * the vote when the call began.
 */
export function moveOutcome(
  before: ListedGroup,
  moved: Succession,
  target: HostedMember,
  now: ListedGroup | undefined,
): true | BalsaError | undefined {
  const { name } = before
  if (now === undefined) return unknownGroup(name)
  const replaced = (): BalsaError => new BalsaError('ABORTED', `a later call has replaced the move of ${quoted(name)}`)
  if (now.id !== before.id) return replaced()
  const pending = now.votes.find((members) => members.some(({ id }) => id === target.id))
  if (pending !== undefined) return pending[0]?.id === target.id || undefined
  const holders = now.votes.flatMap(([holder]) => holder ?? [])
  const wasThere = (holder: HostedMember): boolean => moved.some(({ id }) => id === holder.id)
  // A host that loses its disk replaces the target with another member.
  if (!holders.some(wasThere)) return holders.some(({ host }) => host === target.host) || replaced()
  const failure = now.failures?.find(({ host }) => host === target.host)
  if (failure === undefined) return replaced()
  return new BalsaError('ABORTED', `${quoted(name)} stays where it was, because it has failed on ${target.host}: ${failure.message}`, {
    cause: new BalsaError(failure.code, failure.message),
    hint: `The log of ${target.host} has the details. Mend the cause, and move the group again.`,
  })
}
