import type { HostReport } from '@balsa/node/internal'
import { type ChangeFlags, change } from '../hosts/change.js'
import { callHost } from '../hosts/host-call.js'
import { HostCluster, hostOptions } from '../hosts/host-cluster.js'
import { sizeCell, warnOf } from '../hosts/report-text.js'
import { EXIT, type ExitCode, type Io, tableWidth } from '../io.js'
import { type CommonFlags, readEndpoints } from '../options.js'
import { type Column, listing } from '../output.js'
import { UsageError } from '../text.js'

const COLUMNS: readonly Column[] = [
  { title: 'HOST' },
  { title: 'ADDRESS' },
  { title: 'ZONE' },
  { title: 'GROUPS', right: true },
  { title: 'LEADS', right: true },
  { title: 'FREE', right: true },
  { title: 'STATE' },
]

const stateOf = ({ state, hasJoined, isDrained }: HostReport): string =>
  [state, ...(hasJoined ? [] : ['joining']), ...(isDrained ? ['drained'] : [])].join(',')

export async function list(flags: CommonFlags, io: Io): Promise<ExitCode> {
  const options = hostOptions(flags, io, 'table')
  const report = await new HostCluster(options).report()
  const hosts = report.hosts.map((host) => ({
    ...host,
    groups: report.groups.filter(({ members }) => members.some((member) => member.host === host.name)).length,
    leads: report.groups.filter(({ leader }) => leader === host.name).length,
  }))
  const rows = hosts.map((host) => [
    host.name,
    host.address,
    host.zone ?? '',
    String(host.groups),
    String(host.leads),
    sizeCell(host.freeBytes, options.output),
    stateOf(host),
  ])
  await io.out(listing(options.output, COLUMNS, rows, hosts, tableWidth(io)))
  warnOf(report, io)
  return EXIT.ok
}

export function add(name: string, given: string, flags: ChangeFlags, io: Io): Promise<ExitCode> {
  const [address, ...more] = readEndpoints(given.replace(/^(?:peer|https):\/\//i, ''), 'the address')
  if (address === undefined || more.length > 0) throw new UsageError('a host has one address')
  const start = `id: ${JSON.stringify(name)}, joinAs: ${JSON.stringify(address)}`
  return change(flags, io, {
    doing: `adding ${name}`,
    done: `Added ${name}. Start it with ${start} and a current host in hosts. Then balsactl group rebalance gives it groups.`,
    result: { host: name, address },
    run: (cluster, timeoutMs) => cluster.call({ type: 'addHost', name, address, timeoutMs }),
  })
}

export const drain = (name: string, flags: ChangeFlags, io: Io): Promise<ExitCode> =>
  change(flags, io, {
    doing: `draining ${name}`,
    done: `Drained ${name}: it has no groups, and takes none until balsactl host undrain.`,
    result: { host: name },
    run: (cluster, timeoutMs) => cluster.call({ type: 'drain', name, timeoutMs }),
  })

export const undrain = (name: string, flags: ChangeFlags, io: Io): Promise<ExitCode> =>
  change(flags, io, {
    doing: `opening ${name} to groups`,
    done: `The host ${name} takes groups again. balsactl group rebalance moves some there.`,
    result: { host: name },
    run: (cluster, timeoutMs) => cluster.call({ type: 'undrain', name, timeoutMs }),
  })

export const remove = (name: string, flags: ChangeFlags, io: Io): Promise<ExitCode> =>
  change(flags, io, {
    doing: `removing ${name}`,
    done: `Removed ${name}.`,
    result: { host: name },
    async run(cluster, timeoutMs) {
      const call = { type: 'removeHost', name, timeoutMs } as const
      const { reportedBy, hosts } = await cluster.report()
      const others = hosts.filter((host) => host.name !== name)
      if (reportedBy !== name || others.length === 0) return cluster.call(call)
      // A host that removes itself stops before it can respond.
      return callHost(await cluster.connectToOneOf(others, `a host other than ${name}`), call)
    },
  })
