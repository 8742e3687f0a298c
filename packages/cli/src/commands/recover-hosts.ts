/** `recover` for the directories of hosts. Each may hold the only copy of a group, so all of them stay in the cluster. */
import { crc32, NodeFileSystem, NodeRandom } from '@balsa/host'
import { DEFAULT_IDENTITY, memberIdOf } from '@balsa/host/internal'
import { type HostFiles, type HostRecovery, isHostDirectory, planHostRecovery, recoverHosts, surveyHost } from '@balsa/raft/internal'
import { formatId } from '@balsa/server'
import { escapeControl } from '@balsa/server/internal'
import { shellWord } from '@balsa/util/internal'
import { EXIT, type ExitCode, type Io } from '../io.js'
import { commonOptions } from '../options.js'
import { json, table } from '../output.js'
import { readBump } from '../revision-bump.js'
import { UsageError } from '../text.js'
import { confirm } from './recover-confirm.js'
import type { RecoverFlags } from './recover-flags.js'

const fileSystem = new NodeFileSystem()
const filesOf = (directory: string): HostFiles => ({ fileSystem, directory, crc32, listFolders: (path) => fileSystem.list(path) })
const quote = (text: string): string => escapeControl(JSON.stringify(text))
const word = (text: string): string => shellWord(escapeControl(text))

/** Throws UsageError if only some of the directories are those of hosts. */
export async function areHosts(directories: readonly string[]): Promise<boolean> {
  const found = await Promise.all(directories.map((directory) => isHostDirectory(filesOf(directory))))
  if (!found.includes(true)) return false
  if (found.includes(false)) throw new UsageError(`${directories[found.indexOf(false)]} is not the directory of a host, as the others are`)
  return true
}

/** The caller holds the directories' locks. */
export async function recoverHostDirectories(directories: readonly string[], flags: RecoverFlags, io: Io): Promise<ExitCode> {
  const isJson = commonOptions(flags, io).output === 'json'
  readBump(flags, false)
  const random = new NodeRandom()
  const surveyed = await Promise.all(directories.map((directory) => surveyHost(filesOf(directory))))
  const idOf = (name: string) => memberIdOf(DEFAULT_IDENTITY.token, name)
  const plan = planHostRecovery(surveyed, { random, idOf, force: flags.force === true })
  if (!isJson) await io.out(explain(plan))
  const confirmed = flags.dryRun !== true && (await confirm(plan.formerId, flags, isJson, io))
  const clusterId = confirmed ? await recoverHosts(plan, { random }) : null
  if (isJson) await io.out(json(report(plan, clusterId)))
  else if (clusterId !== null) await io.out(done(plan, clusterId))
  return clusterId !== null || flags.dryRun === true || isJson ? EXIT.ok : EXIT.failed
}

const hostNames = ({ survivors }: HostRecovery): string => escapeControl(survivors.map(({ member }) => member.name).join(', '))
const COLUMNS = [{ title: 'GROUP' }, { title: 'KEPT ON' }, { title: 'LAST INDEX', right: true }, { title: 'WRITES' }]

function explain(plan: HostRecovery): string {
  const rows = plan.groups.map(({ listed, kept, forced }) => [
    quote(listed.name),
    escapeControl(kept.map(({ host }) => host.member.name).join(', ')),
    String(kept[0]?.survey.lastIndex),
    forced === null ? 'all are kept' : 'the latest may be lost',
  ])
  const damaged = plan.survivors.flatMap((host) => host.damaged).map(({ reason }) => `Damaged: ${escapeControl(reason)}`)
  const missing = escapeControl(plan.lostHosts.map(({ name }) => name).join(', '))
  const lines = [
    ...damaged,
    `Cluster ${formatId(plan.formerId)}: surviving hosts: ${hostNames(plan)}.${missing && ` Counted as lost: ${missing}.`}`,
    ...(plan.hasList ? [] : ['No list of groups is intact, so groups without a copy here cannot be named.']),
    ...(plan.lostGroups.length === 0
      ? []
      : [`These groups have no copy here, and need a backup: ${plan.lostGroups.map(quote).join(', ')}.`]),
    'Give the directory of every surviving host, because each may hold the only copy of a group.',
    `What will happen: the survivors become a new cluster with the groups above. This cannot be undone, so copy the directories first.`,
  ]
  return `${table(COLUMNS, rows)}\n${lines.join('\n')}\n`
}

function done(plan: HostRecovery, clusterId: number): string {
  const calls = plan.lostHosts.map(({ name, address }) => `       balsactl host add ${word(name)} ${word(address)}\n`).join('')
  const unused = plan.groups.flatMap((group) => group.unused).map(({ root }) => `       ${escapeControl(root)}\n`)
  const steps = [
    'Put each directory back on its host, and start those hosts with their usual options.\n',
    calls &&
      'Add the lost hosts, and then start them with empty directories. Each group then copies itself there:\n' +
        `${calls}     For a host that will not return, move its groups to another.\n`,
    plan.lostGroups.length > 0 && `Restore these groups with balsactl group restore: ${plan.lostGroups.map(quote).join(', ')}.\n`,
    unused.length > 0 && `Once the groups serve, delete these older copies:\n${unused.join('')}`,
  ].filter(Boolean)
  const numbered = steps.map((step, at) => `  ${at + 1}. ${step}`).join('')
  return `The survivors are cluster ${formatId(clusterId)} now. Never start another host on its old directory again.\n${numbered}`
}

function report(plan: HostRecovery, clusterId: number | null): object {
  return {
    clusterId: formatId(plan.formerId),
    hosts: plan.survivors.map(({ files, member }) => ({ directory: files.directory, name: member.name })),
    lostHosts: plan.lostHosts.map(({ name, address }) => ({ name, address })),
    groups: plan.groups.map(({ listed, kept, unused, forced }) => ({
      name: listed.name,
      keptOn: kept.map(({ host }) => host.member.name),
      mayLackWrites: forced !== null,
      unusedCopies: unused.map(({ root }) => root),
    })),
    lostGroups: plan.hasList ? plan.lostGroups : null,
    damaged: plan.survivors.flatMap(({ damaged }) => damaged),
    recovered: clusterId !== null,
    newClusterId: clusterId === null ? null : formatId(clusterId),
    confirmWith: clusterId === null ? `--yes ${formatId(plan.formerId)}` : null,
  }
}
