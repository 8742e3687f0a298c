/** Judges a group by what its members have reported. */
import { formatId, type MemberId } from '@balsa/raft'
import { hostsOf, type ListedGroup } from '@balsa/raft/internal'
import type { OwnMember } from './own-reports.js'
import type { GroupReport, MemberReport } from './report-types.js'

function highest(values: readonly (number | null)[]): number | null {
  const known = values.filter((value) => value !== null)
  return known.length === 0 ? null : Math.max(...known)
}

export function changeOf({ votes, joining = [], leaving = [] }: ListedGroup, id: MemberId): MemberReport['change'] {
  const moved = votes.find((members) => members.length > 1 && members.some((member) => member.id === id))
  if (moved !== undefined) return moved.at(-1)?.id === id ? 'joining' : 'leaving'
  if (leaving.includes(id)) return 'leaving'
  return joining.includes(id) ? 'joining' : null
}

function works({ state, change, leader, error }: MemberReport): boolean {
  if (change === null) return state === 'running' && leader !== null
  // A group removes a member before the list says so.
  return state === 'running' || state === 'opening' || (change === 'leaving' && (state === 'closed' || error?.code === 'REMOVED'))
}

function stateOf(members: readonly MemberReport[], leader: string | null): GroupReport['state'] {
  const reported = members.filter(({ state }) => state !== 'too-old')
  const isPartial = reported.length < members.length
  if (leader === null) return isPartial && reported.every(({ term }) => term === null) ? 'unknown' : 'unavailable'
  if (!reported.every(works)) return 'degraded'
  if (isPartial) return 'unknown'
  return members.some(({ change }) => change !== null) ? 'changing' : 'healthy'
}

export function groupReport(group: ListedGroup, reportOf: (id: MemberId) => OwnMember): GroupReport {
  const listed = group.votes.flat()
  const committed = highest(listed.map(({ id }) => reportOf(id).commitIndex)) ?? 0
  const members = listed.map(({ id, host }): MemberReport => {
    const { state, leader, term, appliedIndex, bytes, directory, error } = reportOf(id)
    const lag = appliedIndex === null ? null : Math.max(0, committed - appliedIndex)
    return { host, state, change: changeOf(group, id), leader, term, appliedIndex, lag, bytes, directory, error }
  })
  const informed = members.filter(({ leader }) => leader !== null).sort((a, b) => (b.term ?? 0) - (a.term ?? 0))
  const leader = informed[0]?.leader ?? null
  return {
    name: group.name,
    id: formatId(group.id),
    state: stateOf(members, leader),
    hosts: hostsOf(group),
    leader,
    lag: highest(members.map(({ lag }) => lag)),
    bytes: highest(members.map(({ bytes }) => bytes)),
    members,
  }
}
