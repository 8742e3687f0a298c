/** Checks a running cluster of hosts by what its members report. */
import type { ClusterReport, GroupReport, HostReport, MemberReport } from '@balsa/node/internal'
import { BalsaError } from '@balsa/raft'
import { shellWord } from '@balsa/util/internal'
import { HostCluster } from '../hosts/host-cluster.js'
import { byteSize, groupCommand, NO_MAJORITY, remarksOn } from '../hosts/report-text.js'
import { LOW_DISK_BYTES } from '../member-report.js'
import type { CommonOptions } from '../options.js'
import type { Finding } from './finding.js'

const START_HOSTS = 'Start the missing hosts. If most are gone for good, stop the rest and run balsactl recover on their directories.'

export async function checkHosts(options: CommonOptions): Promise<Finding[]> {
  const report = await new HostCluster(options).report()
  const troubled = report.groups.filter(({ state }) => state !== 'healthy')
  return [...checkList(report, troubled.length), ...report.hosts.flatMap(checkHost), ...troubled.map(checkGroup)]
}

export function uncheckedHosts(error: unknown): Finding[] {
  if (!(error instanceof BalsaError)) throw error
  return [{ level: 'problem', subject: 'cluster', text: `${error.code}: ${error.message}`, ...(error.hint && { next: error.hint }) }]
}

function checkList({ isCurrent, groups }: ClusterReport, troubled: number): Finding[] {
  const subject = 'cluster'
  if (!isCurrent) return [{ level: 'problem', subject, text: NO_MAJORITY, next: START_HOSTS }]
  const text = `the hosts have a majority, and ${groups.length - troubled} of ${groups.length} groups are healthy`
  return [{ level: 'ok', subject, text }]
}

function checkHost({ name, state, hasJoined, isDrained, freeBytes, error }: HostReport): Finding[] {
  const subject = `host ${name}`
  if (state === 'too-old') return [{ level: 'warning', subject, text: `not checked: ${error?.message}`, next: 'Upgrade it.' }]
  if (!hasJoined) {
    const next = `Start it with joinAs, or run balsactl host remove ${shellWord(name)}.`
    return [{ level: 'warning', subject, text: 'it was added or is being replaced, and has not caught up yet', next }]
  }
  if (error !== null) {
    const next = `Start it, or read its log. If it is gone for good, run balsactl host drain ${shellWord(name)}, and then host remove.`
    return [{ level: 'problem', subject, text: error.message, next }]
  }
  if (freeBytes !== null && freeBytes < LOW_DISK_BYTES)
    return [{ level: 'problem', subject, text: `the disk has ${byteSize(freeBytes)} left`, next: 'Free space, or move groups away.' }]
  return [{ level: 'ok', subject, text: isDrained ? 'up, and drained' : 'up' }]
}

function checkGroup(group: GroupReport): Finding {
  const { name, state, members } = group
  const failed = members.filter((member) => member.state === 'failed')
  const causes = failed.map(({ host, error }) => `on ${host}, ${error?.code}: ${error?.message}`)
  return {
    level: state === 'changing' || state === 'unknown' ? 'warning' : 'problem',
    subject: `group ${JSON.stringify(name)}`,
    text: [`${state} (${remarksOn(group)})`, ...causes].join('; '),
    next: adviceFor(group, failed[0]),
  }
}

/** Whether the member runs or has stopped, its files may be intact. A new copy or a restore would meet the same fault. */
const hasStorageFault = ({ error }: MemberReport): boolean => error?.code === 'DISK_FULL' || error?.code === 'IO_ERROR'

function adviceFor({ name, state, members }: GroupReport, failed: MemberReport | undefined): string {
  if (state === 'changing') return 'Wait until the move or resize has ended.'
  if (state === 'unknown') return 'Upgrade those hosts.'
  const troubled = failed ?? members.find(hasStorageFault)
  if (troubled?.error?.hint && hasStorageFault(troubled)) return `On ${troubled.host}: ${troubled.error.hint}`
  if (state === 'unavailable') {
    const restore = groupCommand('restore', name, ['--replace', '--hosts', 'HOSTS'], ['FILE'])
    return `Start or mend its hosts. If most of its copies are lost, restore a backup on running hosts with ${restore}`
  }
  if (failed === undefined) return `Start the hosts that are down, and read the logs of the others. See ${groupCommand('show', name)}`
  const move = groupCommand('move', name, ['--from', failed.host, '--to', failed.host])
  return `If the program has failed, mend it and restart ${failed.host}. If its files are damaged or lost, get a new copy with ${move}`
}
