/** Asks every host about its members (own-reports.ts), and puts the responses together. */
import { BalsaError, type Member, type MemberId, type Replica } from '@balsa/raft'
import { type GroupHost, type GroupList, type ListedGroup, unknownGroup } from '@balsa/raft/internal'
import type { NodeReplica } from '../../replica/node-replica-type.js'
import { groupReport } from './group-report.js'
import { findBehind } from './members-behind.js'
import { MEMBERS_PER_CALL, type OwnMember, type OwnReport, REPORT_METHOD } from './own-reports.js'
import type { ClusterReport, HostReport, ReportedError } from './report-types.js'
import { reportedError } from './reported-error.js'

/** How long a report waits for the hosts to elect a leader, before it uses the local list. */
const LIST_WAIT_MS = 3000
/** How long a report waits for each host. */
const RESPONSE_MS = 5000

interface Parts {
  readonly name: string
  readonly list: GroupList
  readonly listReplica: Replica
  readonly groups: Pick<GroupHost<NodeReplica>, 'placementOf'>
}

interface Response extends Pick<HostReport, 'state' | 'freeBytes' | 'error'> {
  readonly members: ReadonlyMap<MemberId, OwnMember>
}

const byName = (a: { readonly name: string }, b: { readonly name: string }): number => (a.name < b.name ? -1 : 1)

const NO_FACTS = { leader: null, term: null, commitIndex: null, appliedIndex: null, bytes: null, directory: null } as const
/** A member on a host that is not in the configuration, which only a stale list can show. */
const ON_UNKNOWN_HOST: OwnMember = { ...NO_FACTS, state: 'unreachable', error: null }

export async function clusterReport(parts: Parts, timeoutMs: number, only: string | undefined): Promise<ClusterReport> {
  const { list, listReplica } = parts
  const untilMs = performance.now() + timeoutMs
  const isCurrent = await catchUp(listReplica, Math.min(LIST_WAIT_MS, timeoutMs / 2))
  const groups = only === undefined ? [...list.groups.values()] : [list.groups.get(only) ?? missing(only, isCurrent)]
  const idsByHost = Map.groupBy(
    groups.flatMap(({ votes }) => votes.flat()),
    ({ host }) => host,
  )
  const { members, voters } = listReplica.status().configuration
  // A host's replacement is listed after it.
  const hosts = [...new Map(members.map((host) => [host.name, host])).values()].sort(byName)
  const reports = new Map<MemberId, OwnMember>()
  const reportOn = async (host: Member): Promise<HostReport> => {
    const { id, name, address } = host
    const ids = idsByHost.get(name)?.map((member) => member.id) ?? []
    const { members: own, ...response } = await ask(listReplica, host, ids, Math.min(RESPONSE_MS, timeoutMs / 2))
    for (const [member, report] of own) reports.set(member, report)
    return { name, address, hasJoined: voters.includes(id), ...parts.groups.placementOf(name), ...response }
  }
  const hostReports = await Promise.all(hosts.map(reportOn))
  const askAgain = async (wanted: ReadonlySet<MemberId>, leftMs: number): Promise<Map<MemberId, OwnMember>> => {
    const responses = hosts.flatMap((host) => {
      const ids = idsByHost.get(host.name)?.flatMap(({ id }) => (wanted.has(id) ? id : [])) ?? []
      return ids.length === 0 ? [] : ask(listReplica, host, ids, Math.min(RESPONSE_MS, leftMs))
    })
    return new Map((await Promise.all(responses)).flatMap((response) => [...response.members]))
  }
  const behind = await findBehind(groups, reports, askAgain, untilMs)
  const reportOf = (id: MemberId): OwnMember => {
    const report = reports.get(id) ?? ON_UNKNOWN_HOST
    return behind.has(id) ? { ...report, state: 'behind' } : report
  }
  const judge = (group: ListedGroup) => groupReport(group, reportOf)
  return { reportedBy: parts.name, isCurrent, hosts: hostReports, groups: groups.sort(byName).map(judge) }
}

/** Returns false if the hosts have no majority. Throws STOPPED. */
async function catchUp(listReplica: Replica, timeoutMs: number): Promise<boolean> {
  try {
    await listReplica.waitFor('caught-up', { timeoutMs })
    return true
  } catch (error) {
    if (error instanceof BalsaError && error.code === 'DEADLINE') return false
    throw error
  }
}

function missing(name: string, isCurrent: boolean): never {
  if (isCurrent) throw unknownGroup(name)
  throw new BalsaError('DEADLINE', `the hosts have no majority, and this host's list has no group ${JSON.stringify(name)}`)
}

async function ask(listReplica: Replica, host: Member, ids: readonly MemberId[], timeoutMs: number): Promise<Response> {
  const pages = Array.from({ length: Math.max(1, Math.ceil(ids.length / MEMBERS_PER_CALL)) }, (_, page) =>
    ids.slice(page * MEMBERS_PER_CALL, (page + 1) * MEMBERS_PER_CALL),
  )
  const call = async (page: readonly MemberId[]): Promise<OwnReport> => {
    const response = await listReplica.callPeer(host.id, REPORT_METHOD, Buffer.from(JSON.stringify(page)), { timeoutMs })
    return JSON.parse(new TextDecoder().decode(response)) as OwnReport
  }
  try {
    const responses = await Promise.all(pages.map(call))
    const reports = responses.flatMap(({ members }) => members)
    const members = new Map(ids.map((id, at) => [id, reports[at] ?? ON_UNKNOWN_HOST]))
    return { state: 'up', freeBytes: responses[0]?.freeBytes ?? null, error: null, members }
  } catch (cause) {
    const state = cause instanceof BalsaError && cause.code === 'UNSUPPORTED' ? 'too-old' : 'unreachable'
    const error = state === 'too-old' ? tooOld(host) : silence(listReplica, host, cause)
    return { state, freeBytes: null, error, members: new Map(ids.map((id) => [id, { ...NO_FACTS, state, error }])) }
  }
}

const tooOld = ({ name }: Member): ReportedError => ({
  code: 'UNSUPPORTED',
  message: `the host ${name} runs a release before 0.12.0, which sends no reports`,
  hint: 'Upgrade it.',
})

function silence(listReplica: Replica, { id, name, address }: Member, cause: unknown): ReportedError {
  const reason = listReplica.peerVersion(id) === null ? 'it is not connected' : reportedError(cause).message
  return {
    code: 'UNAVAILABLE',
    message: `the host ${name} (${address}) does not respond: ${reason}`,
    hint: 'Start it, or read its log. If it is gone for good, drain it and remove it.',
  }
}
