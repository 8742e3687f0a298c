/** Plans a recovery after the loss of quorum: which survivor to keep, and which writes may be lost. Changes no files. */
import { asMemberId, BalsaError, type Configuration, type MemberId } from '@balsa/raft'
import type { StoreSurvey } from '@balsa/raft/internal'
import { formatId } from '@balsa/server'
import { escapeControl } from '@balsa/server/internal'

/** A stopped member's data directory and what was found in it. */
export interface Survivor {
  /** The path as it was given on the command line. */
  readonly directory: string
  readonly survey: StoreSurvey
}

export type SurvivorRole = 'voter' | 'learner' | 'witness' | 'removed'

export interface RecoveryPlan {
  readonly clusterId: number
  readonly kept: Survivor
  /** Why this survivor was chosen. */
  readonly reason: string
  /** Describes the old cluster's quorum, and how many of its voters survive. */
  readonly quorum: string
  /** Describes the writes that may be lost. */
  readonly loss: string
  /** The configuration of the new cluster. */
  readonly configuration: Configuration
}

const idOf = ({ survey }: Survivor): MemberId => survey.identity.memberId

/** The member's role according to its own log, the only source available offline. */
export function roleOf({ identity, configuration, holdsData }: StoreSurvey): SurvivorRole {
  const { memberId } = identity
  if (configuration.witnesses.includes(memberId)) return 'witness'
  if (configuration.voters.includes(memberId) || configuration.votersOutgoing.includes(memberId)) return holdsData ? 'voter' : 'witness'
  return configuration.learners.includes(memberId) ? 'learner' : 'removed'
}

/** The member's display name in `configuration`, or its ID if it has none. */
export function nameOf(configuration: Configuration, id: MemberId): string {
  const name = configuration.members.find((member) => member.id === id)?.name ?? ''
  return name === '' ? formatId(id) : escapeControl(name)
}

/** Orders logs by how up to date they are (Raft paper, section 5.4.1): first by last term, then by last index. */
const compare = (a: StoreSurvey, b: StoreSurvey): number => a.lastTerm - b.lastTerm || a.lastIndex - b.lastIndex

/**
 * Whether the member may vote for `candidate`. A rolled-back member never votes. A member that is catching up after a repair votes only if
 * the candidate's last log term is at least the term recorded in that repair.
 */
const mayVoteFor = ({ identity: { repair } }: StoreSurvey, candidate: StoreSurvey): boolean =>
  repair === undefined || repair.stage === 'restored' || (repair.stage === 'catchUp' && candidate.lastTerm >= repair.term)

/** Whether the member has diverged or was rolled back. */
const isContradicted = ({ survey }: Survivor): boolean => survey.identity.repair?.stage === 'lost'

const notRecoverable = (message: string, hint: string): BalsaError => new BalsaError('NOT_RECOVERABLE', message, { hint })

/**
 * Chooses the survivor to keep. With `force`, it recovers even if a majority survives, and may keep a learner. Throws IDENTITY_MISMATCH
 * (fatal) if the directories do not belong together, and NOT_RECOVERABLE (refused) if none is usable or no recovery is needed.
 */
export function planRecovery(survivors: readonly Survivor[], force: boolean): RecoveryPlan {
  requireOneCluster(survivors)
  const kept = choose(survivors, force)
  const { configuration, identity } = kept.survey
  // Count only the survivors that would vote for the kept member. A witness with a more up-to-date log would not.
  const voters = survivors.filter(({ survey }) => compare(survey, kept.survey) <= 0 && mayVoteFor(survey, kept.survey))
  requireLostQuorum(voters, configuration, force)
  const own = configuration.members.find(({ id }) => id === identity.memberId)
  const others = configuration.members.map(({ id }) => id).filter((id) => id !== identity.memberId)
  return {
    clusterId: identity.clusterId,
    kept,
    reason: reasonFor(kept, survivors),
    quorum: quorumText(
      survivors.filter(({ survey }) => mayVoteFor(survey, kept.survey)),
      configuration,
    ),
    loss: lossText(kept, survivors),
    configuration: {
      members: [own ?? { id: identity.memberId, address: '', clientAddress: '', name: '' }],
      voters: [identity.memberId],
      votersOutgoing: [],
      learners: [],
      joining: [],
      witnesses: [],
      // Ban the old IDs: those members may hold entries that the new cluster lacks.
      removed: [...new Set([...configuration.removed, ...others])].sort((a, b) => a - b).map(asMemberId),
    },
  }
}

function requireOneCluster(survivors: readonly Survivor[]): void {
  const [first, ...rest] = survivors
  for (const other of rest) {
    if (first === undefined) return
    const [a, b] = [first.survey.identity.clusterId, other.survey.identity.clusterId]
    if (a === b) continue
    throw new BalsaError(
      'IDENTITY_MISMATCH',
      `${first.directory} belongs to cluster ${formatId(a)}, ${other.directory} to cluster ${formatId(b)}`,
      { hint: 'Give the directories of one cluster only.' },
    )
  }
  for (const [at, survivor] of survivors.entries()) {
    const duplicate = survivors.slice(0, at).find((other) => idOf(other) === idOf(survivor))
    if (duplicate === undefined) continue
    throw new BalsaError(
      'IDENTITY_MISMATCH',
      `${duplicate.directory} and ${survivor.directory} both belong to member ${formatId(idOf(survivor))}`,
      {
        hint: 'One of them is a copy: give only the one that the member used last.',
      },
    )
  }
}

function choose(survivors: readonly Survivor[], force: boolean): Survivor {
  const usable = survivors.filter(({ survey }) => roleOf(survey) === 'voter' || (force && roleOf(survey) === 'learner' && survey.holdsData))
  // Sort diverged and rolled-back members last: they may have the longest log but a wrong state.
  const [best] = usable.sort((a, b) => Number(isContradicted(a)) - Number(isContradicted(b)) || compare(b.survey, a.survey))
  if (best !== undefined) return best
  const roles = survivors.map(({ directory, survey }) => `${directory} belongs to a ${ROLE_NAMES[roleOf(survey)]}`).join(', ')
  if (survivors.some(({ survey }) => roleOf(survey) === 'learner')) {
    throw notRecoverable(
      `${roles}: a learner may be far behind what the voters acknowledged`,
      'Give the directory of a voter. If every voter is permanently lost, --force keeps the learner.',
    )
  }
  throw notRecoverable(roles, 'A witness holds no data, and a removed member may be out of date. Give the directory of a voter.')
}

const ROLE_NAMES = { voter: 'voter', learner: 'learner', witness: 'witness', removed: 'member that was removed' } as const

const majority = (voters: readonly MemberId[]): number => Math.floor(voters.length / 2) + 1
const present = (voters: readonly MemberId[], survivors: readonly Survivor[]): number =>
  voters.filter((id) => survivors.some((survivor) => idOf(survivor) === id)).length
const hasMajority = (voters: readonly MemberId[], survivors: readonly Survivor[]): boolean =>
  voters.length === 0 || present(voters, survivors) >= majority(voters)

function requireLostQuorum(survivors: readonly Survivor[], { voters, votersOutgoing }: Configuration, force: boolean): void {
  if (force || !hasMajority(voters, survivors) || !hasMajority(votersOutgoing, survivors)) return
  const alone = voters.length === 1 ? 'its only voter is' : `${present(voters, survivors)} of ${voters.length} voters are`
  throw notRecoverable(
    `nothing is lost: ${alone} here`,
    'Start them with balsad as they are: they are a majority. --force creates a new cluster anyway.',
  )
}

function quorumText(survivors: readonly Survivor[], configuration: Configuration): string {
  const { voters, votersOutgoing } = configuration
  const describeVoters = (ids: readonly MemberId[]): string =>
    `${ids.map((id) => `${nameOf(configuration, id)} (${formatId(id)})`).join(', ')}; ${majority(ids)} of them are needed, ${present(ids, survivors)} ${present(ids, survivors) === 1 ? 'is' : 'are'} here`
  const joint =
    votersOutgoing.length === 0 ? '' : ` A membership change was in progress; previous voters: ${describeVoters(votersOutgoing)}.`
  return `voters ${describeVoters(voters)}.${joint}`
}

function reasonFor({ survey, directory }: Survivor, survivors: readonly Survivor[]): string {
  const committedText =
    survey.snapshotIndex === 0 ? '' : `; entries up to index ${survey.snapshotIndex}, where its snapshot ends, are known to be committed`
  const log = `its last entry has term ${survey.lastTerm} at index ${survey.lastIndex}${committedText}`
  if (survivors.length === 1) return log
  if (survivors.some((other) => isContradicted(other) && compare(other.survey, survey) > 0))
    return `the member with a longer log has diverged or was rolled back: ${log}`
  if (survivors.some((other) => compare(other.survey, survey) > 0)) return `no voter with data has a log that goes further: ${log}`
  const data = survivors.filter((other) => other.directory !== directory && other.survey.holdsData)
  const equals = data.some((other) => compare(other.survey, survey) === 0)
  return `${equals ? 'no other log goes further' : 'its log goes furthest'}: ${log}`
}

function lossText({ survey, directory }: Survivor, survivors: readonly Survivor[]): string {
  const { configuration, lastIndex, lastTerm } = survey
  const { voters, votersOutgoing } = configuration
  const further = survivors.filter((other) => other.directory !== directory && compare(other.survey, survey) > 0)
  const known = further.map(
    (other) =>
      `${other.directory} (${roleOf(other.survey)}) has seen term ${other.survey.lastTerm}, index ${other.survey.lastIndex}: the entries in between are lost.`,
  )
  // An acknowledged write is stored on a majority. So if only a minority of voters is missing, the most up-to-date survivor has it.
  const complete = survivors.filter((other) => mayVoteFor(other.survey, survey))
  const covered = votersOutgoing.length === 0 && further.length === 0 && voters.length - present(voters, complete) < majority(voters)
  if (covered) return 'no acknowledged write: the missing voters are not a majority.'
  const gone = voters.filter((id) => !complete.some((survivor) => idOf(survivor) === id)).map((id) => nameOf(configuration, id))
  return [
    `writes that were acknowledged after term ${lastTerm}, index ${lastIndex}, by members that are missing or damaged (${gone.join(', ')}).`,
    ...known,
  ].join(' ')
}
