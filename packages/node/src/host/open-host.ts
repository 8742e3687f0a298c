/**
 * Runs a host on Node.js. Its member of the list of groups is an ordinary member, which owns the lock, the port and the credentials. Its
 * whole log segment is also the host's reserve: on a full disk, that room still lets the host record a move or a deletion.
 */
import { NodeClock } from '@balsa/host'
import { type NodePorts, removeDirectory } from '@balsa/host/internal'
import { BalsaError, type Replica } from '@balsa/raft'
import { callSettingsOf, GroupHost, GroupList, HOST_TIMEOUTS, LIST_RESULTS, type ListResult, SharedLink } from '@balsa/raft/internal'
import { checkOptions, invariant, type OptionKind } from '@balsa/util/internal'
import type { Cluster } from '../cluster-options.js'
import { errorsAsWarnings } from '../embedded/opening.js'
import { MEMBERSHIP_DEADLINE_MS, replicaSettings } from '../node-replica.js'
import { openNodeMember, warnerOf } from '../replica/node-member.js'
import type { NodeReplica } from '../replica/node-replica-type.js'
import type { SupervisedReplica } from '../replica/supervised-replica.js'
import { valueCodec } from '../replica/values.js'
import { checkVersions, clientCalls } from './client-calls.js'
import { readGroupBackup } from './group-backup.js'
import { defaultMaxGroups } from './group-limit.js'
import { hostMetrics } from './host-metrics.js'
import type { Host, HostCallOptions, HostOptions } from './host-types.js'
import { type AnyHostOptions, PORTABLE_CLIENT, type WithPortableClient } from './hosted-program.js'
import { LinkFailures } from './link-failures.js'
import { openGroup } from './open-group.js'
import { OperatorServer } from './operator/operator-server.js'
import { clusterReport } from './report/cluster-report.js'
import { OwnReports } from './report/own-reports.js'

const DEFAULT_TIMEOUT_MS = 30_000
/** The list is replayed at each start, so keep its log short. */
const LIST_LOG_BYTES = 1024 * 1024

/** If only one timeout is given, the other keeps the ratio of the defaults. */
function timeoutsOf({ core = {} }: { readonly core?: HostOptions['core'] }): { heartbeatIntervalMs: number; electionTimeoutMs: number } {
  const ratio = HOST_TIMEOUTS.electionTimeoutMs / HOST_TIMEOUTS.heartbeatIntervalMs
  const { electionTimeoutMs = ratio * (core.heartbeatIntervalMs ?? HOST_TIMEOUTS.heartbeatIntervalMs) } = core
  return { electionTimeoutMs, heartbeatIntervalMs: core.heartbeatIntervalMs ?? electionTimeoutMs / ratio }
}

export async function openHost<Result, Query, Answer>(
  options: AnyHostOptions<Result, Query, Answer>,
  cluster: Cluster,
): Promise<Host<Result, Query, Answer> & WithPortableClient> {
  const call = 'Host.open'
  const given = replicaSettings(options)
  const timeouts = timeoutsOf(given)
  const settings = { ...given, core: { ...given.core, ...timeouts } }
  const [link, list] = [new SharedLink(new NodeClock()), new GroupList(options.maxClusterVersion)]
  // The list takes the groups' `core`, so that a mistake in it fails here, and not in every group.
  const listSettings = {
    ...(options.maxClusterVersion === undefined ? {} : { maxClusterVersion: options.maxClusterVersion }),
    core: settings.core,
    stateMachine: list,
    exactlyOnce: LIST_RESULTS,
    busyPolling: false,
    snapshots: { maxLogBytes: LIST_LOG_BYTES },
  }
  let closeGroups = (): Promise<void> => Promise.resolve()
  let ports: NodePorts | undefined
  const failures = new LinkFailures()
  const [operator, reports] = [new OperatorServer(), new OwnReports(options.dataDir)]
  const member = await openNodeMember(
    {
      ...options,
      call,
      cluster,
      deadlineMs: MEMBERSHIP_DEADLINE_MS,
      shareNetwork: (network) => link.share(network),
      onTransportEvent: failures.record,
      onUpgrade: operator.accept,
      onReplica: reports.serveOn,
    },
    async (locked) => {
      ports = locked
      return { kind: 'host', reopens: true, settings: () => listSettings, close: () => closeGroups() }
    },
  )
  invariant(ports !== undefined, 'a member that has opened has its ports')
  const plan = { ...options, settings, ports, token: cluster.token }
  const groups = new GroupHost({
    ...ports,
    name: cluster.own.name,
    logger: options.logger ?? errorsAsWarnings(warnerOf(`${call}: ${options.dataDir}`, undefined)),
    link,
    list,
    listReplica: () => member.replica as Replica<ListResult>,
    heartbeatIntervalMs: timeouts.heartbeatIntervalMs,
    calls: callSettingsOf(settings, valueCodec()),
    replaceLostDisk: cluster.replaceLostDisk === true,
    maxGroups: options.maxGroups ?? defaultMaxGroups(),
    replicas: options.replicas,
    zone: options.zone,
    openMember: (group) => openGroup(plan, group),
    listFolders: (path) => plan.ports.fileSystem.list(path),
    removeDirectory: (path) => removeDirectory(plan.ports.fileSystem, path),
  })
  closeGroups = () => {
    operator.close()
    return groups.close()
  }
  reports.start(groups)
  // The list's member may have failed while it waited to join.
  void member.replica.closed.then(closeGroups)
  failures.warnLater(member.replica, warnerOf(`${call}: ${options.dataDir}`, options.logger))
  const parts = { name: cluster.own.name, groups, list, member, closeGroups }
  const host = explained(hostCalls(parts), (error) => failures.explain(member.replica, error))
  operator.start({ name: cluster.own.name, clusterId: () => link.identity.clusterId, host, groups, listReplica: member.replica })
  return { ...host, [PORTABLE_CLIENT]: (name) => groups.client(name) }
}

const WAITING_CALLS = [
  'ready',
  'create',
  'group',
  'list',
  'report',
  'move',
  'resize',
  'drain',
  'undrain',
  'rebalance',
  'restore',
  'delete',
  'hosts',
  'addHost',
  'removeHost',
] as const

function explained<Calls extends Record<(typeof WAITING_CALLS)[number], (...values: never[]) => Promise<unknown>>>(
  calls: Calls,
  explain: (error: unknown) => unknown,
): Calls {
  const rethrow = (error: unknown): never => {
    throw explain(error)
  }
  const wrapped = WAITING_CALLS.map((name) => [name, (...values: never[]) => calls[name](...values).catch(rethrow)] as const)
  return { ...calls, ...Object.fromEntries(wrapped) }
}

function timeoutOf(call: string, options: HostCallOptions, kinds: Readonly<Record<string, OptionKind>> = {}): number {
  checkOptions(call, options, { timeoutMs: 'number', ...kinds })
  const { timeoutMs = DEFAULT_TIMEOUT_MS } = options
  if (!(timeoutMs > 0)) throw new BalsaError('INVALID', `${call}: timeoutMs must be greater than 0, not ${timeoutMs}`)
  return timeoutMs
}

const limitOf = (...call: Parameters<typeof timeoutOf>): { readonly untilMs: number } => ({
  untilMs: performance.now() + timeoutOf(...call),
})

interface HostParts<Result, Query, Answer> {
  readonly name: string
  readonly groups: GroupHost<NodeReplica<Result, Query, Answer>>
  readonly list: GroupList
  readonly member: SupervisedReplica
  closeGroups(): Promise<void>
}

function hostCalls<Result, Query, Answer>(parts: HostParts<Result, Query, Answer>): Host<Result, Query, Answer> {
  const { groups } = parts
  const { replica: list, membership } = parts.member
  // Only the calling host knows a proposal's final outcome, and it may have no member of that group.
  const countProposal = parts.member.takeOutcomeCounter()
  const close = async (): Promise<void> => {
    await parts.closeGroups()
    await list.close({ transferLeadership: true })
  }
  return {
    closed: list.closed,
    ready: async (options = {}) => groups.ready(limitOf('ready', options)),
    on: (type, listener) => groups.on(type, listener),
    create: async (name, options = {}) => groups.create(name, { ...limitOf('create', options, { hosts: 'any' }), hosts: options.hosts }),
    group: async (name, options = {}) => groups.group(name, limitOf('group', options)),
    client: (name, versions = {}) => clientCalls(groups.client(name, checkVersions(versions)), countProposal),
    list: async (options = {}) => groups.list({ ...limitOf('list', options, { stale: 'boolean' }), stale: options.stale === true }),
    report: async (options = {}) =>
      clusterReport({ ...parts, listReplica: list }, timeoutOf('report', options, { group: 'string' }), options.group),
    move: async (name, options) => {
      const limit = limitOf('move', options ?? {}, { from: 'string', to: 'string' })
      if (options?.from === undefined || options.to === undefined) throw new BalsaError('INVALID', 'move needs the hosts from and to')
      await groups.move(name, { ...limit, from: options.from, to: options.to })
    },
    resize: async (name, options) => {
      const limit = limitOf('resize', options ?? {}, { replicas: 'number' })
      await groups.resize(name, { ...limit, replicas: options?.replicas })
    },
    drain: async (name, options = {}) => groups.drain(name, limitOf('drain', options)),
    undrain: async (name, options = {}) => groups.undrain(name, limitOf('undrain', options)),
    rebalance: async (options = {}) => groups.rebalance(limitOf('rebalance', options)),
    restore: async (name, path, options = {}) => {
      const timeoutMs = timeoutOf('restore', options, { hosts: 'any', from: 'string' })
      await groups.restore(name, await readGroupBackup(path), { timeoutMs, hosts: options.hosts, from: options.from })
    },
    delete: async (name, options = {}) => groups.delete(name, limitOf('delete', options)),
    hosts: async (options = {}) => {
      const members = await membership.members({ deadlineMs: timeoutOf('hosts', options) })
      return members.map((host) => ({ ...host, ...groups.placementOf(host.name) }))
    },
    addHost: async (name, address, options = {}) => membership.addMember(name, address, { deadlineMs: timeoutOf('addHost', options) }),
    removeHost: async (name, options = {}) => {
      const limit = limitOf('removeHost', options)
      const rest = () => ({ deadlineMs: Math.max(1, limit.untilMs - performance.now()) })
      const remove = () =>
        membership.removeMember(name, rest()).catch(async (error: unknown) => {
          // A leader that removes itself may be disconnected before it responds.
          const isUnknown = error instanceof BalsaError && error.family === 'unknown'
          const left = isUnknown ? await membership.members(rest()).catch(() => null) : null
          if (left?.every((host) => host.name !== name) !== true) throw error
        })
      await groups.removeHost(name, limit, remove)
    },
    metrics: () => hostMetrics(groups, list),
    close,
    [Symbol.asyncDispose]: close,
  }
}
