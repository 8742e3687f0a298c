/**
 * Plans the recovery of hosts whose list of groups has lost its majority or its files. The survivors get a new list, and it has every
 * group of which they hold a copy:
 *
 *  - A group with a majority on the survivors continues as it is. Each of its lost members gets a successor.
 *  - Any other group is forced anew from its most up-to-date copy. Its former hosts get learners, which vote once they have caught up.
 *
 * So each group regains its size when the lost hosts are added again, or when it is moved off them. No copy is deleted.
 */
import { BalsaError } from '@balsa/util/internal'
import { asMemberId, type Configuration, formatId, foundingConfiguration, type Member, type MemberId } from '../base/types.js'
import type { StoreSurvey } from '../log/survey.js'
import { drawId } from '../member/draw-id.js'
import type { Random } from '../ports/clock.js'
import { type GroupList, type HostedMember, hostsOf, type ListedGroup } from './group-list.js'
import { type Copy, entryOfHost, type SurveyedHost } from './host-survey.js'
import { asMember } from './member-files.js'

export interface SurvivingHost extends SurveyedHost {
  readonly member: Member
}

export interface PlacedCopy extends Copy {
  readonly host: SurvivingHost
}

export interface RecoveredGroup {
  /** Its entry in the new list. */
  readonly listed: ListedGroup
  /** The copies that continue. */
  readonly kept: readonly PlacedCopy[]
  /** The copies that the new list does not have. */
  readonly unused: readonly PlacedCopy[]
  /** The new configuration if the group has lost its majority, and so perhaps its latest writes. Otherwise null. */
  readonly forced: Configuration | null
}

export interface HostRecovery {
  /** The cluster id of the old list, or 0 if nothing records it. */
  readonly formerId: number
  /** Whether a list could be read. Otherwise the groups without a copy are unknown. */
  readonly hasList: boolean
  readonly survivors: readonly SurvivingHost[]
  readonly lostHosts: readonly Member[]
  readonly groups: readonly RecoveredGroup[]
  /** The listed groups that have no intact copy on any survivor. */
  readonly lostGroups: readonly string[]
  /** The new list's configuration, and the index of its first state. */
  readonly configuration: Configuration
  readonly index: number
}

export interface RecoveryOptions {
  readonly random: Random
  /** Allows a list that has its majority, and directories of different clusters, as an interrupted recovery leaves them. */
  readonly force: boolean
  /** The id for a host whose files do not say it. */
  readonly idOf: (name: string) => MemberId
}

/** Matches no directory, so that a new host of the same name does not start as this member. */
const LOST_INCARNATION = 1

const isContradicted = ({ identity }: StoreSurvey): number => Number(identity.repair?.stage === 'lost')
/** The most up-to-date log first (paper, section 5.4.1). One that has diverged or was rolled back comes last. */
const byLog = ({ survey: a }: { readonly survey: StoreSurvey }, { survey: b }: { readonly survey: StoreSurvey }): number =>
  isContradicted(a) - isContradicted(b) || b.lastTerm - a.lastTerm || b.lastIndex - a.lastIndex
const isMajority = (voters: readonly MemberId[], present: readonly MemberId[]): boolean =>
  2 * voters.filter((id) => present.includes(id)).length > voters.length
const idOfCopy = ({ survey }: Copy): MemberId => survey.identity.memberId
const listIdOf = ({ identity, copies }: SurveyedHost): number =>
  identity?.clusterId ?? copies.find(({ label }) => label !== null)?.label?.listId ?? 0

/** Throws IDENTITY_MISMATCH if the directories do not belong together, and NOT_RECOVERABLE if no recovery is needed. */
export function planHostRecovery(surveyed: readonly SurveyedHost[], options: RecoveryOptions): HostRecovery {
  const lists = surveyed.flatMap(({ list }) => list ?? []).sort(byLog)
  const [newest] = lists
  const known = lists.flatMap(({ survey }) => survey.configuration.members)
  const survivors = surveyed.map((host) => identify(host, known, options))
  requireOneCluster(survivors, options.force)
  if (!options.force) requireLostMajority(lists.map(({ survey }) => survey))
  const members = survivors.map(({ member }) => member)
  const { members: former = [], removed = [] } = newest?.survey.configuration ?? {}
  const others = former.filter(({ id }) => members.every((member) => member.id !== id))
  const groups = recoverGroups(survivors, newest?.state, options.random)
  const names = new Set(groups.map(({ listed }) => listed.name))
  const banned = [...removed, ...others.map(({ id }) => id)].filter((id) => members.every((member) => member.id !== id))
  return {
    formerId: newest?.survey.identity.clusterId ?? Math.max(...surveyed.map(listIdOf)),
    hasList: newest !== undefined,
    survivors,
    lostHosts: [...new Map(others.map((host) => [host.name, host])).values()].filter(({ name }) =>
      members.every((one) => one.name !== name),
    ),
    groups,
    lostGroups: [...(newest?.state.groups.keys() ?? [])].filter((name) => !names.has(name)).sort(),
    configuration: { ...foundingConfiguration(members), removed: banned.sort((a, b) => a - b) },
    index: (newest?.survey.lastIndex ?? 0) + 1,
  }
}

function identify(host: SurveyedHost, known: readonly Member[], { idOf }: RecoveryOptions): SurvivingHost {
  const member = entryOfHost(host, known)
  if (member !== undefined) return { ...host, member: { ...member, id: member.id || idOf(member.name) } }
  throw new BalsaError('NOT_RECOVERABLE', `${host.files.directory} has no intact group, and no list names its host`, {
    hint: 'Leave it out.',
  })
}

function requireOneCluster(survivors: readonly SurvivingHost[], force: boolean): void {
  for (const [at, host] of survivors.entries()) {
    for (const other of survivors.slice(0, at)) {
      const both = `${other.files.directory} and ${host.files.directory}`
      if (other.member.name === host.member.name)
        throw new BalsaError('IDENTITY_MISMATCH', `${both} both belong to the host ${host.member.name}`, {
          hint: 'Give only the one that the host used last.',
        })
      if (force || new Set([0, listIdOf(host), listIdOf(other)]).size < 3) continue
      throw new BalsaError('IDENTITY_MISMATCH', `${both} belong to different clusters`, {
        hint: 'Give the directories of one cluster only. If an earlier recovery was interrupted or left one out, pass --force.',
      })
    }
  }
}

function requireLostMajority(lists: readonly StoreSurvey[]): void {
  const present = lists.flatMap(({ identity }) => (identity.repair === undefined ? identity.memberId : []))
  const { voters = [], votersOutgoing = [] } = lists[0]?.configuration ?? {}
  if (!isMajority(voters, present) || (votersOutgoing.length > 0 && !isMajority(votersOutgoing, present))) return
  throw new BalsaError('NOT_RECOVERABLE', 'these hosts are a majority, and their list of groups is intact', {
    hint: 'Start them as they are. --force recovers all the same, which also brings back groups that have lost their own majority.',
  })
}

function recoverGroups(survivors: readonly SurvivingHost[], list: GroupList | undefined, random: Random): RecoveredGroup[] {
  const listed = [...(list?.groups.values() ?? [])]
  const byId = new Map(listed.map((group) => [group.id, group]))
  // An earlier recovery may have given the copy a new group id.
  const byMember = new Map(listed.flatMap((group) => group.votes.flat().map(({ id }) => [id, group] as const)))
  const groupIdOf = (copy: Copy): number => byMember.get(idOfCopy(copy))?.id ?? copy.survey.identity.clusterId
  const isDeleted = (copy: Copy): boolean =>
    !byId.has(groupIdOf(copy)) && (list?.retired.has(idOfCopy(copy)) === true || list?.staged.has(idOfCopy(copy)) === true)
  const copies = survivors.flatMap((host) => host.copies.map((copy) => ({ ...copy, host }))).filter((copy) => !isDeleted(copy))
  const taken = new Set(list?.groups.keys())
  const groups = [...Map.groupBy(copies.sort(byLog), groupIdOf)].map(([id, found]) => {
    const former = byId.get(id)
    const name = former?.name ?? freeName(found, id, taken)
    taken.add(name)
    const newMember = (host: string): HostedMember => ({ id: asMemberId(drawId(random)), host, incarnation: 0 })
    return continued(name, found, former, newMember) ?? forced(name, found, former, newMember, random)
  })
  return groups.sort((a, b) => (a.listed.name < b.listed.name ? -1 : 1))
}

function freeName(copies: readonly Copy[], id: number, taken: ReadonlySet<string>): string {
  const name = copies.find(({ label }) => label !== null)?.label?.group
  return name === undefined || taken.has(name) ? `${name?.slice(0, 200).toWellFormed() ?? 'recovered'}-${formatId(id)}` : name
}

type NewMember = (host: string) => HostedMember

/** Returns null unless a majority of the voters survives, and agrees on a configuration that no move is changing. */
function continued(
  name: string,
  copies: readonly PlacedCopy[],
  former: ListedGroup | undefined,
  newMember: NewMember,
): RecoveredGroup | null {
  const { configuration, identity } = (copies[0] as Copy).survey
  const { members, voters } = configuration
  const kept = copies.filter((copy) => voters.includes(idOfCopy(copy)))
  const agrees = ({ survey }: Copy): boolean =>
    survey.identity.clusterId === identity.clusterId &&
    survey.identity.repair === undefined &&
    JSON.stringify(survey.configuration) === JSON.stringify(configuration)
  const isSettled = members.length === voters.length && configuration.votersOutgoing.length === 0
  if (!isSettled || !isMajority(voters, kept.map(idOfCopy)) || !kept.every(agrees)) return null
  const votes = members.map(({ id, name: host }) => {
    const incarnation = kept.find((copy) => idOfCopy(copy) === id)?.survey.identity.incarnation
    return incarnation === undefined ? [{ id, host, incarnation: LOST_INCARNATION }, newMember(host)] : [{ id, host, incarnation }]
  })
  const listed = { id: identity.clusterId, name, votes, founders: former?.founders ?? [] }
  return { listed, kept, unused: copies.filter((copy) => !kept.includes(copy)), forced: null }
}

function forced(
  name: string,
  copies: readonly PlacedCopy[],
  former: ListedGroup | undefined,
  newMember: NewMember,
  random: Random,
): RecoveredGroup {
  const [best, ...unused] = copies as [PlacedCopy, ...PlacedCopy[]]
  const { members, joining } = best.survey.configuration
  const staying = members.filter(({ id }) => joining.every(({ replaces }) => replaces !== id))
  const hosts = former === undefined ? [...new Set(staying.map((member) => member.name))] : hostsOf(former)
  const holder = { id: idOfCopy(best), host: best.host.member.name, incarnation: drawId(random) }
  const others = hosts.filter((host) => host !== holder.host).slice(0, Math.max(0, hosts.length - 1))
  const learners = others.map(newMember)
  const configuration: Configuration = {
    ...foundingConfiguration([asMember(holder)]),
    members: [holder, ...learners].map(asMember),
    learners: learners.map(({ id }) => id),
    joining: learners.map(({ id }) => ({ id, replaces: null })),
  }
  const listed = { id: drawId(random), name, votes: [holder, ...learners].map((member) => [member]), founders: [] }
  return { listed, kept: [best], unused, forced: configuration }
}
