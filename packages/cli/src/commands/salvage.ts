/** `balsactl salvage`: saves the intact data of a damaged directory as a backup, and says what is lost. */
import { existsSync } from 'node:fs'
import { mkdtemp, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { crc32, NodeFileSystem, openDataDirectory } from '@balsa/host'
import { DiskBackend, withEarlierCheckpoints, withSalvage } from '@balsa/host/internal'
import { type Backend, compareStates, keyFromString, type KvStateMachine, type Salvage, type Table } from '@balsa/machine/internal'
import { createBackupFile, syncName } from '@balsa/node/internal'
import { BalsaError } from '@balsa/raft'
import { commandsAfter, isDamage } from '@balsa/raft/internal'
import { messageOf } from '@balsa/util/internal'
import { escapeControl } from '@balsa/server/internal'
import { displayBytes, jsonBytes } from '../bytes.js'
import { requireMember } from '../stopped-member.js'
import { EXIT, type ExitCode, type Io } from '../io.js'
import { type CommonFlags, commonOptions } from '../options.js'
import { json } from '../output.js'
import { UsageError } from '../text.js'

export interface SalvageFlags extends CommonFlags {
  readonly dataDir?: string
  readonly withoutUsers?: boolean
}

type Loss = Salvage['losses'][number]

interface Saved {
  readonly revision: number
  readonly keys: number
  readonly compactedRevision: number
  readonly lostKeys: readonly Loss[]
  readonly warnings: readonly string[]
  readonly earlierCheckpoint?: true
  readonly lostUsers?: true
}

/** A checkpoint's readable data in scratch files, with the log applied to it. */
interface Rebuilt {
  readonly backend: Backend
  readonly machine: KvStateMachine
  readonly summary: Saved
}

const CONSEQUENCES: Partial<Record<Table, string>> = {
  leases: 'Leases are lost. Those that have keys were granted again for an hour.',
  sessions: 'Client sessions are lost, and with them any of their writes that were only in the log.',
  meta: 'Metadata is lost, and with it the history.',
}

const fileSystem = new NodeFileSystem()

export async function salvage(path: string, flags: SalvageFlags, io: Io): Promise<ExitCode> {
  const { output } = commonOptions(flags, io)
  const { dataDir = '' } = flags
  // Never overwrite an existing file: it could be the last good backup.
  if (existsSync(path)) throw new UsageError(`${path} exists; choose another path`)
  const lock = await openDataDirectory(dataDir, { inspectOnly: true })
  try {
    if (!existsSync(join(lock.path, 'tables'))) await requireMember(lock.path)
    const saved = await withSalvage(lock.path, (found) => save(found, lock.path, path, flags))
    if (saved === null)
      throw new BalsaError('DATA_DIRECTORY', `${dataDir} has no data files`, { hint: 'Run balsactl doctor --data-dir on it.' })
    await io.out(output === 'json' ? json({ file: path, ...saved, lostKeys: saved.lostKeys.map(lossAsJson) }) : asText(path, saved))
    return EXIT.ok
  } finally {
    await lock.close()
  }
}

const usersLost = (dataDir: string): BalsaError =>
  new BalsaError('CORRUPT', `the record of users and roles in ${dataDir} is unreadable, so the snapshot would let every client in`, {
    hint: 'Pass --without-users to save it anyway. If authentication was enabled, add the users and enable it before clients can connect.',
  })

async function save(found: Salvage, directory: string, path: string, flags: SalvageFlags): Promise<Saved> {
  const scratch = await mkdtemp(`${path}.tmp-`)
  try {
    const saved = await withRebuilt(found, directory, scratch, (newest) => saveBest(newest, directory, scratch))
    if (saved.lostUsers === true && flags.withoutUsers !== true) throw usersLost(directory)
    await rename(join(scratch, 'backup'), path)
    await syncName(path)
    return saved
  } finally {
    await rm(scratch, { recursive: true })
  }
}

/**
 * Writes `scratch/backup` from the state that loses the fewest keys. That is often an earlier one in a copy of a running member, whose
 * manifest can name data that was written after the other files were copied.
 */
async function saveBest(newest: Rebuilt, directory: string, scratch: string): Promise<Saved> {
  const write = async ({ machine }: Rebuilt): Promise<void> => {
    await createBackupFile(join(scratch, 'next'), () => machine.snapshot())
    await rename(join(scratch, 'next'), join(scratch, 'backup'))
  }
  const { lostKeys, keys } = newest.summary
  const unreadable = lostKeys.reduce((sum, loss) => sum + loss.keys, 0)
  let best = { gain: 0, summary: newest.summary }
  const consider = async (earlier: Rebuilt): Promise<void> => {
    // An earlier state may predate `auth enable`.
    if (newest.machine.guard.authorizer.enabled && !earlier.machine.guard.authorizer.enabled) return
    const { regained, outdated } = compareStates(newest.backend, lostKeys, earlier.backend)
    if (regained - outdated <= best.gain) return
    await write(earlier)
    const { summary } = earlier
    const affected = outdated + Math.max(0, unreadable - regained)
    const warning =
      `Any writes after revision ${summary.revision} are lost: ${affected} keys are known to be missing or outdated. ` +
      `The newest checkpoint has ${keys} readable keys and ${unreadable} unreadable ones, so an earlier one was used.`
    best = { gain: regained - outdated, summary: { ...summary, earlierCheckpoint: true, warnings: [warning, ...summary.warnings] } }
  }
  await write(newest)
  if (lostKeys.length === 0) return best.summary
  try {
    await withEarlierCheckpoints(directory, async (found) => {
      // A checkpoint with the same losses regains nothing, and rebuilding it would copy the whole state.
      if (!isDeepStrictEqual(lostKeysOf(found), lostKeys)) await withRebuilt(found, directory, scratch, consider)
    })
    return best.summary
  } catch (error) {
    // Keep what is saved, for example if the disk has no space for another state.
    const warning = `An earlier checkpoint may have more keys, but could not be tried: ${messageOf(error)}`
    return { ...best.summary, warnings: [...best.summary.warnings, warning] }
  }
}

const lostKeysOf = ({ losses }: Salvage): Loss[] => losses.filter(({ table }) => table === 'current')

async function withRebuilt<Result>(
  found: Salvage,
  directory: string,
  scratch: string,
  use: (state: Rebuilt) => Promise<Result>,
): Promise<Result> {
  const tables = await mkdtemp(join(scratch, 'tables-'))
  const backend = await DiskBackend.open({ fileSystem, directory: tables })
  try {
    const machine = await found.rebuild(backend)
    const warnings = [
      ...new Set(found.losses.flatMap(({ table }) => CONSEQUENCES[table] ?? [])),
      ...(found.mayHaveLostUsers ? ['Users and roles are lost, and authentication is disabled.'] : []),
      ...(await replay(found, directory, machine, backend)),
    ]
    const { revision, keys, compactedRevision } = machine.query({ type: 'stats' })
    const summary = { revision, keys, compactedRevision, lostKeys: lostKeysOf(found), warnings }
    return await use({ backend, machine, summary: found.mayHaveLostUsers ? { ...summary, lostUsers: true } : summary })
  } finally {
    await backend.close({ flush: false })
    await rm(tables, { recursive: true })
  }
}

/** Replays the log entries that had not been flushed to the data files. Returns warnings for the user. */
async function replay(found: Salvage, directory: string, machine: KvStateMachine, backend: Backend): Promise<string[]> {
  const warnings: string[] = []
  const before = machine.revision
  let commands = 0
  try {
    for await (const entry of commandsAfter({ fileSystem, directory, crc32 }, found.appliedIndex)) {
      machine.applyAtOnce([entry])
      commands++
      await backend.ready()
    }
  } catch (error) {
    if (!isDamage(error)) throw error
    warnings.push(`Any writes after revision ${machine.revision} are lost. The log cannot be verified: ${error.message}`)
  }
  if (commands > 0 && found.losses.length > 0)
    warnings.push(`The log after revision ${before} was applied again. A write in it that read lost data may have had another result.`)
  return warnings
}

const lossAsJson = ({ from, to, keys }: Loss): object => ({
  from: jsonBytes(keyFromString(from), 'text'),
  to: to === null ? null : jsonBytes(keyFromString(to), 'text'),
  keys,
})

function lossAsText({ from, to, keys }: Loss): string {
  const quoted = (key: string): string => `"${displayBytes(keyFromString(key), 'text')}"`
  if (to === `${from}\0`) return `lost: the key ${quoted(from)}`
  return `lost: ${keys} ${keys === 1 ? 'key' : 'keys'} from ${from === '' ? 'the start' : quoted(from)} to ${to === null ? 'the end' : `before ${quoted(to)}`}`
}

function asText(path: string, { revision, keys, compactedRevision, lostKeys, warnings, earlierCheckpoint }: Saved): string {
  const lines = [
    `saved ${escapeControl(path)}: revision ${revision}, ${keys} keys, history from revision ${Math.max(1, compactedRevision)}`,
    ...(lostKeys.length === 0
      ? [`Every key ${earlierCheckpoint === true ? 'of that revision' : 'in the data files'} is intact.`]
      : lostKeys.map(lossAsText)),
    ...warnings.map((warning) => `Warning: ${escapeControl(warning)}`),
    'Next: restore it into a new directory with balsactl snapshot restore.',
  ]
  return `${lines.join('\n')}\n`
}
