import { crc32, freeDiskBytes, NodeFileSystem, openDataDirectory } from '@balsa/host'
import { BalsaError, type Diagnosis, diagnoseStore, IncarnationTable } from '@balsa/raft'
import { dropDamagedHistory } from '@balsa/host/internal'
import { LITTLE_FREE_BYTES } from '../commands/status.js'
import { requireMember, verifyState } from './stopped-member.js'
import { type Finding, percent, type Report } from './finding.js'

const LOCAL_REPAIR = 'Start the member: it repairs this from its own files.'
const PEER_REPAIR =
  'Start the member while the others are running: it repairs itself from them. If it stops instead, run balsactl member replace. ' +
  'Without a healthy majority, run balsactl recover on all remaining directories, or balsactl snapshot restore.'
const DROP_HISTORY = 'Start the member: it compacts past the damaged old revisions. Every current key is intact.'
const FETCH = 'Start the member while a healthy one is running: it keeps its log and fetches the state.'
const SALVAGE = 'Keep the directory. Save what is intact with balsactl salvage, or restore a backup with balsactl snapshot restore.'
const NEXT: Partial<Record<BalsaError['code'], string>> = {
  LOCKED: 'Stop the member first, or check it while it runs: balsactl doctor --endpoints HOST:PORT',
  CORRUPT: PEER_REPAIR,
}

/** Checks the files of a stopped member without changing them. */
export async function checkDirectory(subject: string, report: Report): Promise<Finding[]> {
  try {
    const lock = await openDataDirectory(subject, { inspectOnly: true })
    try {
      return [await checkFiles(subject, lock.path, report), ...checkSpace(subject)]
    } finally {
      await lock.close()
    }
  } catch (error) {
    if (!(error instanceof BalsaError)) throw error
    const next = NEXT[error.code] ?? error.hint
    return [{ level: 'problem', subject, text: `${error.code}: ${error.message}`, ...(next ? { next } : {}) }]
  }
}

async function checkFiles(subject: string, directory: string, report: Report): Promise<Finding> {
  await requireMember(directory)
  report('log and snapshot')
  const store = { fileSystem: new NodeFileSystem(), directory, crc32 }
  const onProgress = (bytes: number, totalBytes: number): void => report(`data file ${percent(bytes, totalBytes)}`)
  const found = await diagnoseStore(store, [], (index) => verifyState(directory, index, { onProgress }))
  if (found.damage !== null) {
    const { code, message } = found.damage
    return { level: 'problem', subject, text: `${code}: ${message}`, next: await adviceFor(directory, found) }
  }
  const { identity, lastIndex, lastTerm } = found.survey
  await IncarnationTable.open({ ...store, clusterId: identity.clusterId })
  return { level: 'ok', subject, text: `all files are intact; the log ends at index ${lastIndex}, term ${lastTerm}` }
}

async function adviceFor(directory: string, { isRepairable, isAlone, fetchesFrom }: Exclude<Diagnosis, { damage: null }>): Promise<string> {
  if (isRepairable) return LOCAL_REPAIR
  if (isAlone !== true) return fetchesFrom === undefined ? PEER_REPAIR : FETCH
  return (await dropDamagedHistory(directory, { dryRun: true })) === null ? SALVAGE : DROP_HISTORY
}

function checkSpace(subject: string): Finding[] {
  const bytes = freeDiskBytes(subject)
  if (bytes === null || bytes >= LITTLE_FREE_BYTES) return []
  return [{ level: 'warning', subject, text: `the disk has ${Math.floor(bytes / 1024 ** 2)} MiB left`, next: 'Free space or enlarge it.' }]
}
