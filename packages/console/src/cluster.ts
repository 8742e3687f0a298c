/** Derives the cluster screen's texts and bar lengths from a cluster report. */
import type { ClusterReport, MemberReport } from '@balsa/server/internal'
import { formatCount, formatDuration, listed, plural } from './format.js'

export type Level = 'good' | 'warn' | 'bad'

export interface ClusterVerdict {
  readonly level: Level
  readonly text: string
}

const ROLES = { leader: 'leader', follower: 'follower', candidate: 'candidate', preCandidate: 'pre-candidate' } as const

/** Returns the role to display. Learners and witnesses are labelled as such, not as followers. */
export function roleOf({ kind, status }: MemberReport): string {
  if (status?.role === 'leader' || kind === 'voter') return status === null ? kind : ROLES[status.role]
  return kind
}

const votes = ({ kind }: MemberReport): boolean => kind !== 'learner'

/** A member is up if it responds and the leader, if there is one, is in contact with it. */
const isUp = ({ status, toLeader }: MemberReport): boolean => status !== null && toLeader?.healthy !== false

/** Describes the cluster's availability, and how many more members it can lose. */
export function quorumVerdict(report: ClusterReport): ClusterVerdict {
  const voters = report.members.filter(votes)
  const down = voters.filter((member) => !isUp(member))
  const needed = Math.floor(voters.length / 2) + 1
  const spare = voters.length - down.length - needed
  const downText = down.length === 0 ? '' : `${listed(down.map(({ name }) => name))} ${down.length === 1 ? 'is' : 'are'} missing. `
  if (report.leaderId === null || spare < 0) {
    const why = spare < 0 ? `${needed} of ${voters.length} voting members are needed.` : 'An election is in progress.'
    return { level: 'bad', text: `${downText}No leader is known: writes and linearizable reads wait or are refused. ${why}` }
  }
  if (voters.length === 1) return { level: 'warn', text: 'A single member: the cluster tolerates no failure.' }
  if (spare === 0) return { level: 'warn', text: `${downText}The cluster is available, but cannot lose another member.` }
  const margin = `can lose ${formatCount(spare)} more ${spare === 1 ? 'member' : 'members'}`
  if (down.length > 0) return { level: 'warn', text: `${downText}The cluster is available and ${margin}.` }
  return { level: 'good', text: `All ${voters.length} voting members are up. The cluster ${margin}.` }
}

const SENDING = {
  self: '',
  replicate: '',
  probe: 'the leader is probing its log',
  snapshot: 'receiving a snapshot',
} as const

export function healthOf(member: MemberReport, report: ClusterReport): ClusterVerdict {
  const { status, error, toLeader, id } = member
  if (status === null) {
    const text = `does not respond: ${error ?? 'no reason'}`
    if (toLeader === null) return { level: 'bad', text }
    if (toLeader.healthy) return { level: 'warn', text: `${text}; the leader can reach it` }
    return { level: 'bad', text: `${text}; last contact ${formatDuration(toLeader.heardMsAgo / 1000)} ago` }
  }
  if (id === report.askedId && !report.ready) return { level: 'bad', text: `not ready: ${report.reason}` }
  if (status.leaderId === null) return { level: 'bad', text: 'knows no leader' }
  if (toLeader !== null && !toLeader.healthy)
    return { level: 'bad', text: `no contact with the leader for ${formatDuration(toLeader.heardMsAgo / 1000)}` }
  const sending = toLeader === null ? '' : SENDING[toLeader.sending]
  if (sending !== '') return { level: 'warn', text: sending }
  if (toLeader !== null && toLeader.stage !== 'settled') return { level: 'warn', text: toLeader.stage }
  return { level: 'good', text: 'healthy' }
}

/** Returns how far the member's applied index trails the highest commit index, or null if the member does not respond. */
export function lagOf({ status }: MemberReport, { members }: ClusterReport): number | null {
  const newest = Math.max(...members.map((member) => member.status?.commitIndex ?? 0))
  return status === null ? null : Math.max(0, newest - status.appliedIndex)
}

export interface LogScale {
  /** The log indexes at the left and right ends of all bars. */
  readonly from: number
  readonly to: number
}

/** The scale spans at least this many entries, so that a lag of one entry looks small. */
const SHORTEST_SCALE = 50

/** Returns one log scale for all members' bars. It starts a little before the member that is furthest behind. */
export function logScale({ members }: ClusterReport): LogScale {
  const known = members.flatMap(({ status }) => (status === null ? [] : [status]))
  const to = Math.max(1, ...known.map(({ lastIndex }) => lastIndex))
  const behind = Math.min(to, ...known.map(({ appliedIndex }) => appliedIndex))
  return { from: Math.max(0, Math.min(to - SHORTEST_SCALE, Math.floor(behind - 0.25 * (to - behind)))), to }
}

/** Returns the position of `index` on the scale, from 0 to 100. */
export const placeOn = ({ from, to }: LogScale, index: number): number => Math.min(100, Math.max(0, (100 * (index - from)) / (to - from)))

const KINDS = {
  full: 'The storage quota is exceeded: writes that add data are refused',
  noSpace: 'An operator raised NOSPACE: writes that add data are refused',
  corrupt: 'The data may be corrupt',
} as const

export function alarmTexts({ alarms, divergence }: ClusterReport): readonly string[] {
  const texts = alarms.map(({ kind, member, byHand }) => {
    const where = kind === 'full' || member === '' ? '' : ` (${member})`
    return `${KINDS[kind]}${where}.${byHand ? ' To clear it: balsactl alarm disarm' : ''}`
  })
  return divergence === null ? texts : [...texts, `This member reports: ${divergence}.`]
}

export const summaryOf = (verdict: ClusterVerdict, alarms: readonly string[]): string =>
  alarms.length === 0 ? verdict.text : `${verdict.text} ${plural(alarms.length, 'alarm')}.`
