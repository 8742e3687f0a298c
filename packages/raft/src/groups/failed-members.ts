/** Which members of a group have failed. Only their own hosts know that: to its peers, such a member looks like one that opens slowly. */
import type { MemberId } from '../base/types.js'
import type { Clock } from '../ports/clock.js'
import type { ListedGroup } from './group-list.js'

export type FailedMembers = (group: ListedGroup) => readonly MemberId[]

const POLL_MS = 1000

/** The returned function gives the last response for a group, and starts the next request if one is due. `ask` must not reject. */
export function pollFailedMembers(clock: Clock, ask: (group: ListedGroup) => Promise<MemberId[]>): FailedMembers {
  const polls = new Map<number, { failed: readonly MemberId[]; dueMs: number }>()
  return (group) => {
    const poll = polls.getOrInsert(group.id, { failed: [], dueMs: -Infinity })
    if (clock.now() >= poll.dueMs) {
      poll.dueMs = Infinity
      void ask(group).then((failed) => Object.assign(poll, { failed, dueMs: clock.now() + POLL_MS }))
    }
    return poll.failed
  }
}
