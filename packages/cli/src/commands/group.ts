import type { GroupReport } from '@balsa/node/internal'
import { escapeControl } from '@balsa/server/internal'
import { invariant } from '@balsa/util/internal'
import { type ChangeFlags, change } from '../hosts/change.js'
import { HostCluster, hostOptions } from '../hosts/host-cluster.js'
import { numberCell, quotedName, remarksOn, sizeCell, warnOf } from '../hosts/report-text.js'
import { EXIT, type ExitCode, type Io, tableWidth } from '../io.js'
import type { CommonFlags } from '../options.js'
import { type Column, listing } from '../output.js'
import { UsageError } from '../text.js'

const GROUP_COLUMNS: readonly Column[] = [
  { title: 'GROUP' },
  { title: 'STATE' },
  { title: 'LEADER' },
  { title: 'MEMBERS' },
  { title: 'LAG', right: true },
  { title: 'SIZE', right: true },
  { title: 'REMARKS' },
]

const MEMBER_COLUMNS: readonly Column[] = [
  { title: 'HOST' },
  { title: 'STATE' },
  { title: 'ROLE' },
  { title: 'APPLIED', right: true },
  { title: 'LAG', right: true },
  { title: 'SIZE', right: true },
  { title: 'DIRECTORY' },
]

export async function list(flags: CommonFlags & { readonly unhealthy?: boolean }, io: Io): Promise<ExitCode> {
  const options = hostOptions(flags, io, 'table')
  const report = await new HostCluster(options).report()
  const groups = report.groups.filter(({ state }) => flags.unhealthy !== true || state !== 'healthy')
  const rows = groups.map((group) => [
    group.name,
    group.state,
    group.leader ?? '',
    group.members.map(({ host }) => host).join(','),
    numberCell(group.lag),
    sizeCell(group.bytes, options.output),
    remarksOn(group),
  ])
  await io.out(listing(options.output, GROUP_COLUMNS, rows, groups, tableWidth(io)))
  warnOf(report, io)
  // An outdated list may lack the groups that are unhealthy.
  return flags.unhealthy === true && (groups.length > 0 || !report.isCurrent) ? EXIT.failed : EXIT.ok
}

const roleOf = ({ leader }: GroupReport, { host, change: step, term }: GroupReport['members'][number]): string =>
  step ?? (host === leader ? 'leader' : term === null ? '' : 'follower')

export async function show(name: string, flags: CommonFlags, io: Io): Promise<ExitCode> {
  const options = hostOptions(flags, io, 'table')
  const report = await new HostCluster(options).report(name)
  const [group] = report.groups
  invariant(group !== undefined, 'a report has the group that it was asked for')
  const rows = group.members.map((member) => [
    member.host,
    member.state,
    roleOf(group, member),
    numberCell(member.appliedIndex),
    numberCell(member.lag),
    sizeCell(member.bytes, options.output),
    member.directory ?? '',
  ])
  if (options.output === 'table') await io.out(`The group ${quotedName(name)} (${group.id}) is ${group.state}.\n`)
  // A wrapped path could not be copied, so this table has no width limit.
  await io.out(listing(options.output, MEMBER_COLUMNS, rows, group))
  warnOf({ ...report, hosts: [] }, io)
  for (const { host, error } of group.members)
    if (error !== null) io.err(`${escapeControl(`warning: ${host}: ${error.code}: ${error.message}`)}\n`)
  return EXIT.ok
}

export const move = (name: string, flags: ChangeFlags & { readonly from: string; readonly to: string }, io: Io): Promise<ExitCode> => {
  const { from, to } = flags
  return change(flags, io, {
    doing: `moving ${quotedName(name)}`,
    done: `Moved ${quotedName(name)} from ${from} to ${to}.`,
    result: { group: name, from, to },
    run: (cluster, timeoutMs) => cluster.call({ type: 'move', name, from, to, timeoutMs }),
  })
}

export function resize(name: string, count: string, flags: ChangeFlags, io: Io): Promise<ExitCode> {
  if (!/^[1-9]\d{0,8}$/.test(count)) throw new UsageError(`the number of replicas must be a whole number from 1, not ${quotedName(count)}`)
  const replicas = Number(count)
  return change(flags, io, {
    doing: `resizing ${quotedName(name)}`,
    done: `The group ${quotedName(name)} has ${replicas} ${replicas === 1 ? 'member' : 'members'}.`,
    result: { group: name, replicas },
    run: (cluster, timeoutMs) => cluster.call({ type: 'resize', name, replicas, timeoutMs }),
  })
}

export const rebalance = (flags: ChangeFlags, io: Io): Promise<ExitCode> =>
  change(flags, io, {
    doing: 'rebalancing',
    done: 'The groups are spread over the zones and the hosts that are up.',
    result: {},
    run: (cluster, timeoutMs) => cluster.call({ type: 'rebalance', timeoutMs }),
  })
