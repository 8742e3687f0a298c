/** `balsactl group restore`: verifies a backup on this machine, and streams its state to a host of the group. */
import { stat } from 'node:fs/promises'
import { join } from 'node:path'
import { type ClusterReport, type HostReport, readGroupBackup } from '@balsa/node/internal'
import { BalsaError } from '@balsa/raft'
import { backupName } from '../hosts/backup-name.js'
import { type ChangeFlags, change } from '../hosts/change.js'
import { callHost } from '../hosts/host-call.js'
import { NO_MAJORITY, quotedName } from '../hosts/report-text.js'
import type { ExitCode, Io } from '../io.js'
import { UsageError } from '../text.js'

interface RestoreFlags extends ChangeFlags {
  readonly replace?: boolean
  readonly hosts?: string
  readonly from?: string
}

export async function restore(name: string, given: string, flags: RestoreFlags, io: Io): Promise<ExitCode> {
  const { from, replace } = flags
  const hosts = flags.hosts?.split(',').map((host) => host.trim())
  const isDirectory = (await stat(given).catch(() => null))?.isDirectory() === true
  const file = isDirectory ? join(given, backupName(from ?? name)) : given
  return change(flags, io, {
    doing: `restoring ${quotedName(name)}`,
    done: `Restored ${quotedName(name)} from ${file}.`,
    result: { group: name, file },
    async run(cluster, timeoutMs) {
      const { chunks, ...header } = await readGroupBackup(file).catch(asUsageError)
      const report = await cluster.report()
      // An outdated list may lack the group that this would replace.
      if (!report.isCurrent) throw new BalsaError('DEADLINE', NO_MAJORITY)
      const former = report.groups.find((group) => group.name === name)
      if (former !== undefined) requireConsent(name, header.group, flags)
      const connection = await cluster.connectToOneOf(candidatesOf(report, hosts ?? former?.hosts), `a host for ${quotedName(name)}`)
      return callHost(connection, { type: 'restore', name, hosts, from, replace, ...header, timeoutMs }, chunks)
    },
  })
}

function asUsageError(error: unknown): never {
  if (!(error instanceof BalsaError) || error.code !== 'INVALID') throw error
  throw new UsageError(error.message)
}

function requireConsent(name: string, source: string | undefined, { replace, from = name }: RestoreFlags): void {
  if (source !== undefined && source !== from)
    throw new UsageError(`the backup is of the group ${quotedName(source)}; to give ${quotedName(name)} its state, name it in --from`)
  if (replace !== true)
    throw new BalsaError('GROUP_EXISTS', `there is a group ${quotedName(name)} already`, {
      hint: 'Pass --replace to delete it, with every write since the backup. Or restore the backup under another name.',
    })
}

/** A restore begins on one of the group's hosts. For a new group without --hosts, the open hosts with the fewest groups come first. */
function candidatesOf({ hosts, groups }: ClusterReport, names: readonly string[] | undefined): HostReport[] {
  if (names === undefined) {
    const loadOf = ({ name }: HostReport): number => groups.filter((group) => group.hosts.includes(name)).length
    return hosts.filter(({ hasJoined, isDrained }) => hasJoined && !isDrained).sort((a, b) => loadOf(a) - loadOf(b))
  }
  return names.map((name) => {
    const host = hosts.find((each) => each.name === name)
    if (host !== undefined) return host
    const hint = `The hosts are ${hosts.map((each) => each.name).join(', ')}.`
    throw new BalsaError('MEMBER_UNKNOWN', `there is no host ${JSON.stringify(name)}`, { hint })
  })
}
