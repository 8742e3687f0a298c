import { escapeControl } from '@balsa/server/internal'
import { checkCluster } from '../doctor/cluster.js'
import { checkDirectory } from '../doctor/directory.js'
import type { Finding, Report } from '../doctor/finding.js'
import { checkHosts, uncheckedHosts } from '../doctor/hosts.js'
import { findHost } from '../hosts/find-host.js'
import { EXIT, type ExitCode, type Io } from '../io.js'
import { fetchCluster } from '../member-report.js'
import { type CommonFlags, type CommonOptions, commonOptions } from '../options.js'
import { json } from '../output.js'
import { withStatusLine } from '../status-line.js'
import { memberTls } from '../tls.js'

export interface DoctorFlags extends CommonFlags {
  readonly dataDir?: readonly string[]
}

const LEVEL_WIDTH = 9

/** Checks stopped data directories or, if none is given, a running cluster. */
export async function doctor(flags: DoctorFlags, io: Io): Promise<ExitCode> {
  const options = commonOptions(flags, io)
  const findings = await withStatusLine(io, 'Checking', async (_, report) => {
    if (flags.dataDir === undefined) return checkRunning(options, flags, io, report)
    const found: Finding[] = []
    for (const directory of flags.dataDir) found.push(...(await checkDirectory(directory, report)))
    return found
  })
  const healthy = findings.every(({ level }) => level !== 'problem')
  await io.out(options.output === 'json' ? json({ healthy, findings }) : findings.map((finding) => describe(finding, io)).join(''))
  return healthy ? EXIT.ok : EXIT.failed
}

/** A host serves no status, so the endpoints may be hosts only if none has sent one. */
async function checkRunning(options: CommonOptions, flags: CommonFlags, io: Io, report: Report): Promise<Finding[]> {
  const members = await fetchCluster(options.endpoints, options.timeoutMs, memberTls(options))
  const host = members.every(({ status }) => status === null) ? await findHost(flags, io) : null
  return host === null ? checkCluster(members, options, report) : checkHosts(host.options).catch(uncheckedHosts)
}

function describe({ level, subject, text, next }: Finding, io: Io): string {
  const paragraphs = [`${subject}: ${text}`, ...(next === undefined ? [] : [`Next: ${next}`])].map(escapeControl)
  // Wraps at spaces only, so that paths can be copied.
  const line = new RegExp(`\\S.{0,${Math.max(20, (io.columns ?? 80) - LEVEL_WIDTH - 1)}}(?= |$)|\\S+`, 'g')
  const lines = io.stdoutIsTerminal ? paragraphs.flatMap((paragraph) => paragraph.match(line) ?? []) : paragraphs
  return lines.map((content, at) => `${(at === 0 ? level : '').padEnd(LEVEL_WIDTH)}${content}\n`).join('')
}
