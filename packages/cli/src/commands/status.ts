import { styleText } from 'node:util'
import { escapeControl } from '@balsa/server/internal'
import { EXIT, type ExitCode, type Io, tableWidth } from '../io.js'
import { type EndpointReport, fetchCluster, warnings } from '../member-report.js'
import { type CommonFlags, commonOptions } from '../options.js'
import { type Column, json, table, tabbed } from '../output.js'
import { memberTls } from '../tls.js'

/** The table format omits the columns marked `detail`, so that the status of a healthy cluster fits in 80 characters. */
const COLUMNS: readonly (Column & { readonly detail?: true })[] = [
  { title: 'ENDPOINT' },
  { title: 'NAME' },
  { title: 'ID', detail: true },
  { title: 'ROLE' },
  { title: 'TERM', right: true },
  { title: 'COMMIT', right: true, detail: true },
  { title: 'APPLIED', right: true },
  { title: 'LAG', right: true },
  { title: 'LAST', right: true, detail: true },
  { title: 'KEYS', right: true },
  { title: 'LOG BYTES', right: true, detail: true },
  { title: 'VERSION' },
  { title: 'HEALTH' },
]
const withoutDetails = <T>(cells: readonly T[]): readonly T[] => cells.filter((_, at) => COLUMNS[at]?.detail !== true)

/** The number of entries that some member reports as committed and this member has not applied. */
export const lagOf = (report: EndpointReport, reports: readonly EndpointReport[]): number => {
  const newest = Math.max(...reports.map(({ status }) => status?.commitIndex ?? 0))
  return report.status === null ? 0 : Math.max(0, newest - report.status.appliedIndex)
}

function rowOf(report: EndpointReport, reports: readonly EndpointReport[]): readonly string[] {
  const { status, endpoint, name } = report
  if (status === null) return [endpoint, name, '', 'unreachable', ...COLUMNS.slice(5).map(() => ''), report.error ?? '']
  const numbers = [
    status.term,
    status.commitIndex,
    status.appliedIndex,
    lagOf(report, reports),
    status.lastIndex,
    status.keys,
    status.logBytes,
  ]
  // The leader gets a star as well as a colour, for pipes and colour-blind users.
  const kind = status.members.find(({ id }) => id === status.memberId)?.role
  // Learners and witnesses are shown as such, because "follower" would hide the difference.
  const role = status.role === 'leader' ? 'leader *' : kind === 'learner' || kind === 'witness' ? kind : status.role
  return [
    endpoint,
    name,
    status.memberId,
    role,
    ...numbers.map(String),
    status.version,
    status.ready ? 'ready' : `not ready: ${status.reason}`,
  ]
}

export async function status(flags: CommonFlags, io: Io): Promise<ExitCode> {
  const options = commonOptions(flags, io, 'table')
  const reports = await fetchCluster(options.endpoints, options.timeoutMs, memberTls(options))
  const rows = reports.map((report) => rowOf(report, reports))
  if (options.output === 'json') await io.out(json(reports.map((report) => ({ ...report, lag: lagOf(report, reports) }))))
  else if (options.output === 'plain') await io.out(tabbed(rows))
  else await io.out(table(withoutDetails(COLUMNS), rows.map(withoutDetails), tableWidth(io), painter(reports, io)))
  const versions = versionSummary(reports)
  if (versions !== null && (options.output === 'table' || versions.isUpgrading)) io.err(versions.text)
  for (const line of transfers(reports)) io.err(`${escapeControl(line)}\n`)
  for (const warning of warnings(reports)) io.err(`warning: ${escapeControl(warning)}\n`)
  return reports.some((report) => report.status === null) ? EXIT.unreachable : EXIT.ok
}

const mib = (bytes: number): string => (bytes / 1024 ** 2).toFixed(1)

/** Describes each snapshot that a leader is sending, or is trying to send. */
function transfers(reports: readonly EndpointReport[]): readonly string[] {
  return reports.flatMap(({ name: leader, status }) =>
    (status?.peers ?? []).flatMap(({ id, snapshot }) => {
      if (snapshot === undefined) return []
      const { phase, storedBytes, sizeBytes, restarts, reason } = snapshot
      const progress = {
        waiting: restarts === 0 ? 'waiting for it to respond' : 'waiting for the next attempt',
        opening: 'preparing it',
        sending: `${mib(storedBytes)} of ${mib(sizeBytes)} MiB sent`,
        paused: 'paused until it responds',
      }[phase]
      const name = status?.members.find((member) => member.id === id)?.name || id
      const setbacks = restarts === 0 ? '' : `; restarts: ${restarts}, last reason: ${reason}`
      return [`${name} needs a snapshot from ${leader}: ${progress}${setbacks}`]
    }),
  )
}

function painter(reports: readonly EndpointReport[], io: Io): (text: string, row: number) => string {
  if (!io.stdoutIsTerminal || io.environment['NO_COLOR'] !== undefined) return (text) => text
  // `io` decides, and need not be this process's standard output.
  const always = { validateStream: false }
  return (text, row) => {
    if (row < 0) return styleText('bold', text, always)
    const member = reports[row]?.status ?? null
    if (member === null) return styleText('red', text, always)
    if (!member.ready) return styleText('yellow', text, always)
    return member.role === 'leader' ? styleText('green', text, always) : text
  }
}

/** Describes the cluster version, and names the members that block its upgrade. */
function versionSummary(reports: readonly EndpointReport[]): { readonly text: string; readonly isUpgrading: boolean } | null {
  const members = reports.flatMap(({ status }) => status ?? [])
  if (new Set(members.map(({ clusterId }) => clusterId)).size !== 1) return null
  const version = Math.max(...members.map(({ clusterVersion = 1 }) => clusterVersion))
  const highest = Math.max(...members.map(({ maxClusterVersion = 1 }) => maxClusterVersion))
  const behind = members.filter(({ maxClusterVersion = 1 }) => maxClusterVersion < highest).map(({ name }) => escapeControl(name))
  const waiting = behind.length === 0 ? '' : `; version ${highest} is not supported or allowed by ${behind.join(', ')}`
  return { text: `cluster version ${version}${waiting}\n`, isUpgrading: behind.length > 0 }
}
