/** `balsactl group backup`: streams each group's backup from one of its members into a file on this machine. */
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import {
  type BackupInfo,
  type ClusterReport,
  type GroupReport,
  type MemberReport,
  publishBackup,
  readSaved,
  type SavedSnapshot,
  syncName,
} from '@balsa/node/internal'
import { BalsaError } from '@balsa/raft'
import { unknownGroup } from '@balsa/raft/internal'
import { escapeControl } from '@balsa/server/internal'
import { codeOf, messageOf } from '@balsa/util/internal'
import { backupName } from '../hosts/backup-name.js'
import { download } from '../hosts/host-call.js'
import { HostCluster, hostOptions } from '../hosts/host-cluster.js'
import { byteSize, NO_MAJORITY, quotedName, remarksOn, sizeCell } from '../hosts/report-text.js'
import { untilInterrupted } from '../interrupt.js'
import { EXIT, type ExitCode, type Io, tableWidth } from '../io.js'
import type { CommonFlags } from '../options.js'
import { type Column, listing } from '../output.js'
import { withStatusLine } from '../status-line.js'
import { UsageError } from '../text.js'

const COLUMNS: readonly Column[] = [{ title: 'GROUP' }, { title: 'SIZE', right: true }, { title: 'FILE' }]

/** The states in which a member can send a backup, which needs no file on its host. */
const SENDING_STATES: ReadonlySet<MemberReport['state']> = new Set(['running', 'no-majority', 'behind', 'disk-full', 'no-descriptors'])

interface Plan {
  readonly cluster: HostCluster
  readonly report: ClusterReport
  readonly directory: string
  readonly stale: boolean
  readonly timeoutMs: number
  readonly signal: AbortSignal
}

interface Outcome {
  readonly saved: { group: string; host: string; file: string; index: number; bytes: number; sha256: string }[]
  readonly failed: { group: string; error: string }[]
}

export async function backup(
  directory: string,
  names: readonly string[],
  flags: CommonFlags & { readonly stale?: boolean },
  io: Io,
): Promise<ExitCode> {
  const options = hostOptions(flags, io, 'table')
  const cluster = new HostCluster(options)
  const report = await cluster.report()
  const groups = names.length === 0 ? report.groups : [...new Set(names)].map((name) => named(report, name))
  await makeDirectory(directory)
  const plan = { cluster, report, directory, stale: flags.stale === true, timeoutMs: options.timeoutMs }
  const { saved, failed } = await untilInterrupted((signal) =>
    withStatusLine(io, 'saving', (inner, show) => saveAll({ ...plan, signal }, groups, inner, show)),
  )
  const rows = saved.map(({ group, bytes, file }) => [group, sizeCell(bytes, options.output), file])
  await io.out(listing(options.output, COLUMNS, rows, { saved, failed }, tableWidth(io)))
  if (failed.length > 0) io.err(`${failed.length} of ${groups.length} groups were not saved. Their earlier files, if any, are unchanged.\n`)
  const mayLackGroups = names.length === 0 && !report.isCurrent
  if (mayLackGroups) io.err(`warning: ${NO_MAJORITY}\n`)
  return failed.length > 0 || (mayLackGroups && !plan.stale) ? EXIT.failed : EXIT.ok
}

function named({ groups }: ClusterReport, name: string): GroupReport {
  const group = groups.find((each) => each.name === name)
  if (group === undefined) throw unknownGroup(name)
  return group
}

async function makeDirectory(directory: string): Promise<void> {
  try {
    if ((await mkdir(directory, { recursive: true, mode: 0o700 })) !== undefined) await syncName(directory)
  } catch (error) {
    throw new UsageError(`${directory} cannot be used as a directory: ${messageOf(error)}`)
  }
}

async function saveAll(plan: Plan, groups: readonly GroupReport[], io: Io, show: (detail: string) => void): Promise<Outcome> {
  const outcome: Outcome = { saved: [], failed: [] }
  for (const [at, group] of groups.entries()) {
    if (plan.signal.aborted) {
      outcome.failed.push({ group: group.name, error: 'interrupted' })
      continue
    }
    const label = `[${at + 1}/${groups.length}] ${quotedName(group.name)}`
    show(label)
    try {
      const { host, path, revision, bytes, sha256 } = await save(plan, group, (received) => show(`${label}, ${byteSize(received)}`))
      outcome.saved.push({ group: group.name, host, file: path, index: revision, bytes, sha256 })
      io.err(`${label}: saved ${byteSize(bytes)} from ${escapeControl(host)}\n`)
    } catch (error) {
      outcome.failed.push({ group: group.name, error: messageOf(error) })
      io.err(`${label}: not saved: ${escapeControl(messageOf(error))}\n`)
    }
  }
  return outcome
}

/** Throws INVALID if the file at `path` is an intact backup of a later state of the group. */
async function requireNotOlder(path: string, name: string, { head }: SavedSnapshot): Promise<void> {
  const earlier = await readSaved(path).catch((error: unknown) => {
    if (codeOf(error) === 'ENOENT' || codeOf(error) === 'INVALID') return null
    throw error
  })
  // Below cluster version 9, a backup does not name its group.
  if (earlier?.isMachineState !== true || (earlier.group ?? name) !== name || earlier.head.appliedIndex <= head.appliedIndex) return
  const indexes = `${path} has index ${earlier.head.appliedIndex}, and this member only ${head.appliedIndex}`
  throw new BalsaError('INVALID', `a stale backup does not replace a newer one: ${indexes}; to save it, name another directory`)
}

/** The hosts to try: those whose members run, the most advanced first, and then those that wait for their members to open. */
function sendersOf({ members }: GroupReport, stale: boolean): Set<string> {
  // A stalled member may never reach a point between two batches. Without --stale, the wait for the leader finds that out soon.
  const running = members.filter(({ state }) => SENDING_STATES.has(state) || (state === 'stalled' && !stale))
  // The lag of an opening member is unknown, so its own state may be the oldest. One in a move or a resize needs another that runs.
  const opening = stale ? [] : members.filter(({ state, change }) => state === 'opening' && change === null)
  return new Set([...running.sort((a, b) => (a.lag ?? 0) - (b.lag ?? 0)), ...opening].map(({ host }) => host))
}

async function save(plan: Plan, group: GroupReport, onProgress: (bytes: number) => void): Promise<BackupInfo & { readonly host: string }> {
  const { cluster, report, stale, timeoutMs, signal } = plan
  const path = join(plan.directory, backupName(group.name))
  // Any other backup has every acknowledged write, even if a restore has lowered the group's index.
  const check = stale ? (saved: SavedSnapshot) => requireNotOlder(path, group.name, saved) : undefined
  const failures: string[] = []
  for (const host of [...sendersOf(group, stale)].flatMap((name) => report.hosts.filter((each) => each.name === name))) {
    async function* chunks(): AsyncGenerator<Uint8Array> {
      let bytes = 0
      for await (const chunk of download(await cluster.connectTo(host), { type: 'backup', name: group.name, stale, timeoutMs }, signal)) {
        onProgress((bytes += chunk.length))
        yield chunk
      }
    }
    try {
      return { ...(await publishBackup(path, (file) => writeFile(file, chunks()), check)), host: host.name }
    } catch (error) {
      if (signal.aborted) throw new Error('interrupted', { cause: error })
      if (!(error instanceof BalsaError)) throw error
      failures.push(`${host.name}: ${error.code}: ${error.message}`)
    }
  }
  if (failures.length === 0) throw new Error(`no member can send it: ${remarksOn(group)}`)
  const wouldStaleHelp = group.leader === null && !stale && sendersOf(group, true).size > 0
  const advice = wouldStaleHelp ? ["without a majority, --stale saves one member's state"] : []
  throw new Error([...failures, ...advice].join('; '))
}
