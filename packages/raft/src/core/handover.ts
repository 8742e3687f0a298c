/**
 * Decides when a leader hands over of its own accord, and to whom: it gathers the facts that succession.ts orders. It only starts ordinary
 * leadership transfers, so safety is not affected.
 */
import type { MemberId } from '../base/types.js'
import type { Urgency } from './handover-backoff.js'
import { allowanceMs, isReachable, type Progress } from './progress.js'
import { isQuorum, isVoter } from './quorum.js'
import { hasHandle } from './snapshot-sending.js'
import type { CoreState, Leadership } from './state.js'
import { advantageOf, type Criterion, MEANING, pickSuccessor, type Standing } from './succession.js'
import { TIMEOUTS } from './timers.js'
import { beginTransfer, mayLead } from './transfer.js'

/** One member's part of a survey: who responded to its pings, and whether a copy of the state would fit on its disk. */
export interface SurveyReport {
  readonly reached: readonly MemberId[]
  readonly hasSpace: boolean
}

/** The reports of the members that responded, including the leader. The driver collects them (replica/health/link-survey.ts). */
export interface Survey {
  readonly beganMs: number
  readonly reports: ReadonlyMap<MemberId, SurveyReport>
}

const isSilent = ({ nowMs, options }: CoreState, peer: Progress): boolean =>
  nowMs - peer.lastContactMs >= TIMEOUTS.silent * options.electionTimeoutMs

/** One voter outweighs all learners. */
function reachOf({ configuration }: CoreState, reached: readonly MemberId[]): number {
  const members = configuration.members.filter(({ id }) => reached.includes(id))
  return members.reduce((sum, { id }) => sum + (isVoter(configuration, id) ? configuration.members.length : 1), 0)
}

function priorityOf({ preferredLeaders }: CoreState, id: MemberId): number {
  return preferredLeaders.includes(id) ? preferredLeaders.length - preferredLeaders.indexOf(id) : 0
}

function isCurrent(state: CoreState, peer: Progress): boolean {
  const limitMs = allowanceMs(state, peer)
  // If its writes take longer than a transfer may, every attempt would fail, and refuse proposals meanwhile.
  if (peer.state !== 'replicate' || (MEANING[peer.health].fitness === 'reluctant' && peer.catchUp.isOverdue(limitMs, state.nowMs)))
    return false
  // Under writes, a distant voter always trails the commit index. The transfer brings it up to date.
  return peer.matchIndex >= state.commitIndex || peer.keepsUp(state.log.lastIndex, state.nowMs, limitMs)
}

/** The standings of the live peers that may lead. A peer without a report ranks as if it reached nobody. */
export function peerStandings(state: CoreState, { peers }: Leadership, survey: Survey | null): Standing[] {
  const isCopyNeeded = peers.some((peer) => peer.snapshot !== null && !isSilent(state, peer))
  const standingOf = (peer: Progress): Standing => {
    const { id, health, matchIndex } = peer
    const { reached = [], hasSpace = true } = survey?.reports.get(id) ?? {}
    return {
      id,
      health,
      isCurrent: isCurrent(state, peer),
      reach: reachOf(state, reached),
      hasSpace: hasSpace || !isCopyNeeded,
      priority: priorityOf(state, id),
      matchIndex,
    }
  }
  return peers.filter((peer) => isReachable(state, peer) && mayLead(state, peer.id)).map(standingOf)
}

export function ownStanding(state: CoreState, { peers }: Leadership, survey: Survey | null): Standing {
  const { id, health, log } = state
  const heard = peers.filter((peer) => !isSilent(state, peer))
  // A member that comes and goes may have responded to a peer's ping, but not to this leader's, which was sent a moment earlier.
  const duringSurvey = survey?.reports.has(id) === true ? peers.filter((peer) => peer.lastContactMs >= survey.beganMs) : []
  const reached = [id, ...[...heard, ...duringSurvey].map((peer) => peer.id), ...(survey?.reports.get(id)?.reached ?? [])]
  // A handover would abort the snapshot that another peer is receiving, and the end of that transfer frees space.
  const hasSpace = heard.some(({ snapshot }) => snapshot?.phase === 'sending') || !heard.some(({ snapshot }) => snapshot?.lacksSpace)
  const priority = priorityOf(state, id)
  return { id, health, isCurrent: true, reach: reachOf(state, reached), hasSpace, priority, matchIndex: log.lastIndex }
}

/** Whether the peer reaches a quorum of members that can record a vote. */
function wouldWin(state: CoreState, { progress }: Leadership, report: SurveyReport | undefined): boolean {
  // A full leader refuses writes, so it does not wait for a survey.
  if (report === undefined) return state.health === 'fullDisk'
  // If all disks have stalled, the peers may not have noticed yet. So they must have written what this leader could not.
  const mustHave = state.health === 'stalledDisk' ? Math.min(state.log.stableIndex + 1, state.log.lastIndex) : 0
  const canVote = (id: MemberId): boolean => {
    const { health, matchIndex } = progress.get(id) ?? { health: state.health, matchIndex: mustHave }
    return report.reached.includes(id) && health !== 'stalledDisk' && matchIndex >= mustHave
  }
  return isQuorum(state.configuration, canVote)
}

function urgencyOf({ health }: Standing, by: Criterion): Urgency {
  if (!MEANING[health].canCommit) return 'outage'
  return by === 'reach' || by === 'space' ? 'memberLeftOut' : 'preference'
}

/** Returns the member that should lead now, and why. Null if this leader should stay. */
function betterLeader(state: CoreState, leadership: Leadership, survey: Survey | null): { id: MemberId; by: Criterion } | null {
  const own = ownStanding(state, leadership, survey)
  const isSurveyOver = survey !== null && state.nowMs - survey.beganMs >= TIMEOUTS.survey * state.options.electionTimeoutMs
  // A handover would abort the transfer, which may itself be what makes this leader slow.
  const isSendingState = leadership.peers.some(
    (peer) => peer.snapshot !== null && hasHandle(peer.snapshot) && !peer.delivery.isBlocked && !isSilent(state, peer),
  )
  const isEligible = (peer: Standing): boolean => {
    const by = advantageOf(peer, own)
    if (by === null || !peer.isCurrent || (by === 'reach' && !isSurveyOver)) return false
    const urgency = urgencyOf(own, by)
    const isWanted = urgency !== 'preference' || (state.prefersBetterLeaders && !isSendingState)
    return isWanted && state.backoff.permits(peer.id, urgency, state.nowMs) && wouldWin(state, leadership, survey?.reports.get(peer.id))
  }
  const successor = pickSuccessor(peerStandings(state, leadership, survey).filter(isEligible), own)
  const by = successor === null ? null : advantageOf(successor, own)
  return successor === null || by === null ? null : { id: successor.id, by }
}

/** Whether a survey could lead to a handover: it would, if every peer reached all members and had space. */
export function needsSurvey(state: CoreState, leadership: Leadership): boolean {
  const ideal = { reached: state.configuration.members.map(({ id }) => id), hasSpace: true }
  const reports = new Map(leadership.peers.map(({ id }) => [id, ideal]))
  return betterLeader(state, leadership, { beganMs: -Infinity, reports }) !== null
}

/** The last survey, unless the next one would have ended by now. */
function currentSurvey({ nowMs, options }: CoreState, { survey }: Leadership): Survey | null {
  const validMs = (TIMEOUTS.surveyPeriod + TIMEOUTS.survey) * options.electionTimeoutMs
  return survey !== null && nowMs - survey.beganMs < validMs ? survey : null
}

export const hasBetterLeader = (state: CoreState, leadership: Leadership): boolean =>
  betterLeader(state, leadership, currentSurvey(state, leadership)) !== null

/** The successor of a leader that must go in any case: it is closing, was asked to, or is no longer a voter. */
export const bestSuccessor = (state: CoreState, leadership: Leadership): MemberId | null =>
  pickSuccessor(peerStandings(state, leadership, currentSurvey(state, leadership)), null)?.id ?? null

/**
 * Called at each tick and each response. `reporter` is the peer that has just reported its health. A leader that can commit looks only once
 * in a heartbeat interval.
 */
export function considerHandover(state: CoreState, leadership: Leadership, reporter?: MemberId): void {
  const { nowMs, health } = state
  if (nowMs < leadership.considerAtMs && MEANING[health].canCommit) return
  leadership.considerAtMs = nowMs + state.options.heartbeatIntervalMs
  for (const peer of leadership.peers) if (isSilent(state, peer)) state.backoff.silent(peer.id, nowMs)
  const survey = currentSurvey(state, leadership)
  if (leadership.transfer !== null || leadership.retiresAtMs !== null || (survey === null && health !== 'fullDisk')) return
  const better = betterLeader(state, leadership, survey)
  // Disks often fill together, so a report from before this one filled is not enough.
  if (health === 'fullDisk' && better?.id !== reporter) return
  if (better !== null) beginTransfer(state, leadership, better.id, { reason: reasonOf(state, better.by) })
}

function reasonOf(state: CoreState, by: Criterion): string {
  if (by === 'reach') return 'a member that this leader cannot reach is connected to the target'
  if (by === 'space') return 'a peer needs a copy of the state, which does not fit on this disk'
  if (by === 'priority') return 'the target is a preferred leader'
  return state.isDiskFull ? 'the disk is full' : state.reported.reason
}
