import { NodeService } from '@balsa/proto/balsa-v1'
import { BalsaError } from '@balsa/raft'
import { type EndpointReport, warnings } from '../member-report.js'
import type { CommonOptions } from '../options.js'
import { withCalls, withClient } from '../store.js'
import { type Finding, percent, type Report } from './finding.js'

const READ_LOG = "Read the member's log. If it is stopped, run balsactl doctor --data-dir DIRECTORY on its machine."
const AS_ROOT = 'Run this again with --user, as a user with the root role.'
const NOT_AVAILABLE: Partial<Record<BalsaError['code'], string>> = {
  UNSUPPORTED: 'Upgrade the member, or stop it and run balsactl doctor --data-dir DIRECTORY.',
  UNAUTHENTICATED: AS_ROOT,
  PERMISSION_DENIED: AS_ROOT,
}
/** The minimum time to wait for a progress message. A member that is verifying its data file sends two per second. */
const MIN_SILENCE_MS = 10_000

/** Checks the members of a store. Data files are verified one at a time, to limit the load. */
export async function checkCluster(members: readonly EndpointReport[], options: CommonOptions, report: Report): Promise<Finding[]> {
  const findings = warnings(members).map(
    (text): Finding => ({ level: 'problem', subject: 'cluster', text, next: 'See docs/troubleshooting.md.' }),
  )
  if (members.some(({ status }) => status?.ready === true))
    findings.push(...(await checkAlarms(options).catch((error: unknown) => [notChecked('cluster', 'alarms', error)])))
  for (const member of members) {
    findings.push(...checkStatus(member))
    if (member.status !== null)
      findings.push(await verify(member, options, report).catch((error: unknown) => notChecked(member.name, 'the data file', error)))
  }
  return findings
}

function notChecked(subject: string, what: string, error: unknown): Finding {
  if (!(error instanceof BalsaError)) throw error
  const next = NOT_AVAILABLE[error.code]
  return {
    level: next === undefined ? 'problem' : 'warning',
    subject,
    text: `could not check ${what}: ${error.message}`,
    next: next ?? READ_LOG,
  }
}

async function checkAlarms(options: CommonOptions): Promise<Finding[]> {
  const alarms = await withClient(options, (client) => client.admin.alarms())
  if (alarms.length === 0) return [{ level: 'ok', subject: 'cluster', text: 'no alarms' }]
  const text = `active alarms: ${alarms.map(({ kind }) => (kind === 'corrupt' ? 'CORRUPT' : 'NOSPACE')).join(', ')}`
  return [{ level: 'problem', subject: 'cluster', text, next: 'Run balsactl alarm list, fix the cause, then run balsactl alarm disarm.' }]
}

function checkStatus({ name, endpoint, status, error }: EndpointReport): Finding[] {
  const subject = name || endpoint
  if (status === null) return [{ level: 'problem', subject, text: `unreachable: ${error}`, next: READ_LOG }]
  const findings: Finding[] = [
    status.ready
      ? { level: 'ok', subject, text: `ready, ${status.role}, applied index ${status.appliedIndex}` }
      : {
          level: 'problem',
          subject,
          text: `not ready: ${status.reason}`,
          next: 'Make sure that a majority is running and connected, and read its log.',
        },
  ]
  const { diskFull = false, lastCorruption = null } = status.storage ?? {}
  if (diskFull) findings.push({ level: 'problem', subject, text: 'the disk is full', next: 'Free space: the member resumes by itself.' })
  if (lastCorruption !== null)
    findings.push({
      level: 'warning',
      subject,
      text: `repaired earlier: ${lastCorruption}`,
      next: 'Check its disk, then delete the *.damaged files.',
    })
  return findings
}

function verify({ name: subject, endpoint }: EndpointReport, options: CommonOptions, report: Report): Promise<Finding> {
  report(`data file of ${subject}`)
  return withCalls({ ...options, endpoints: [endpoint] }, async (client) => {
    const silence = new AbortController()
    const timer = setTimeout(() => silence.abort(), Math.max(options.timeoutMs, MIN_SILENCE_MS))
    try {
      for await (const { verifiedBytes, totalBytes, done, corruption } of client.stream(
        NodeService.methods.Verify,
        {},
        { signal: silence.signal },
      )) {
        if (corruption !== '')
          return {
            level: 'problem',
            subject,
            text: corruption,
            next: 'The member has started self-repair. Check its disk and run this again.',
          }
        if (done) return { level: 'ok', subject, text: 'the data file is intact' }
        timer.refresh()
        report(`data file of ${subject} ${percent(verifiedBytes, totalBytes)}`)
      }
      throw new BalsaError('UNAVAILABLE', 'the member ended the call without a result')
    } finally {
      clearTimeout(timer)
    }
  })
}
