import { crc32, NodeFileSystem, openDataDirectory } from '@balsa/host'
import { dropDamagedHistory, freeDiskBytes, rewindTables } from '@balsa/host/internal'
import { BalsaError, type FileSystem } from '@balsa/raft'
import {
  type Diagnosis,
  diagnoseStore,
  findIdentity,
  IDENTITY_NAME,
  IncarnationTable,
  isDamage,
  isHostDirectory,
  readStoppedHost,
  recoverHostsAdvice,
  refuseLostWritesIn,
  type StoreOptions,
} from '@balsa/raft/internal'
import { LOW_DISK_BYTES } from '../member-report.js'
import { requireMember, verifyState } from '../stopped-member.js'
import { type Finding, percent, type Report } from './finding.js'
import { checkGroups } from './groups.js'

const LOCAL_REPAIR = 'Start the member: it repairs this from its own files.'
const PEER_REPAIR =
  'Start the member while the others are running: it repairs itself from them. If it stops instead, run balsactl member replace. ' +
  'Without a healthy majority, run balsactl recover on all remaining directories.'
const LIST_REPAIR = 'Start the host while the others are running: it repairs the list from them. The rest applies only if it stops.'
const DROP_HISTORY = 'Start the member: it compacts past the damaged old revisions. Every current key is intact.'
const FETCH = 'Start the member while a healthy one is running: it keeps its log and fetches the state.'
const KEEP = 'Keep the directory: it may hold writes that no backup has.'
const SALVAGE = `${KEEP} Save what is intact with balsactl salvage.`
const REPLACE = `${KEEP} In a cluster, run balsactl member replace. For a single node, save what is intact with balsactl salvage.`
const NEW_IDENTITY =
  'Start a single node: it writes the file again. If it stops instead, run balsactl salvage. In a cluster, run balsactl member replace.'
const NEXT: Partial<Record<BalsaError['code'], string>> = {
  LOCKED: 'Stop the member first, or check it while it runs: balsactl doctor --endpoints HOST:PORT',
  CORRUPT: REPLACE,
}

/** Checks the files of a stopped member without changing them. */
export async function checkDirectory(subject: string, report: Report): Promise<Finding[]> {
  try {
    const lock = await openDataDirectory(subject, { inspectOnly: true })
    try {
      const store = { fileSystem: new NodeFileSystem(), directory: lock.path, crc32 }
      const found = (await isHostDirectory(store)) ? await checkHost(subject, store, report) : [await checkFiles(subject, store, report)]
      return [...found, ...checkSpace(subject)]
    } finally {
      await lock.close()
    }
  } catch (error) {
    return [problemOf(subject, error)]
  }
}

function problemOf(subject: string, error: unknown): Finding {
  if (!(error instanceof BalsaError)) throw error
  const next = NEXT[error.code] ?? error.hint
  return { level: 'problem', subject, text: `${error.code}: ${error.message}`, ...(next ? { next } : {}) }
}

/** A host's own files hold only the list of groups. Each group has a directory below them. */
async function checkHost(subject: string, store: StoreOptions, report: Report): Promise<Finding[]> {
  const listSubject = `${subject}: list of groups`
  const found = await checkFiles(listSubject, store, report).catch((error: unknown) => problemOf(listSubject, error))
  const ofList = found.level === 'ok' ? found : { ...found, ...(await adviceForList(subject, store)) }
  return [ofList, ...(await checkGroups(subject, store, ofList.level === 'ok' ? await readStoppedHost(store) : null, report))]
}

/** The advice for a store's files names commands that a host does not have. Other failures, such as an I/O error, keep their own. */
async function adviceForList(subject: string, store: StoreOptions): Promise<Pick<Finding, 'next'>> {
  const recover = { next: recoverHostsAdvice(subject) }
  try {
    if ((await findIdentity(store.fileSystem, store.directory, crc32)) === null) return recover
    const found = await diagnoseStore(store, [], () => Promise.resolve(null))
    if (found.damage === null) return recover
    if (found.isRepairable) return { next: 'Start the host: it repairs this from its own files.' }
    return found.isAlone === false ? { next: `${LIST_REPAIR} ${recover.next}` } : recover
  } catch (error) {
    if (!(error instanceof BalsaError)) throw error
    return isDamage(error) ? recover : {}
  }
}

interface CheckedDirectory {
  readonly fileSystem: FileSystem
  readonly directory: string
}

/** Verifies the files of a data directory. The caller must hold the directory's lock. */
export async function checkFiles(subject: string, place: CheckedDirectory, report: Report): Promise<Finding> {
  const { fileSystem, directory } = place
  if (!(await fileSystem.exists(`${directory}/${IDENTITY_NAME}`)) && (await fileSystem.exists(`${directory}/tables/MANIFEST`)))
    return { level: 'problem', subject, text: 'CORRUPT: the identity file is missing', next: NEW_IDENTITY }
  await requireMember(directory, fileSystem)
  report('log and snapshot')
  const store = { ...place, crc32 }
  const onProgress = (bytes: number, totalBytes: number): void => report(`data file ${percent(bytes, totalBytes)}`)
  const found = await diagnoseStore(store, [], (index) => verifyState(directory, index, { onProgress, fileSystem }))
  if (found.damage !== null) {
    const { code, message } = found.damage
    return { level: 'problem', subject, text: `${code}: ${message}`, next: await adviceFor(place, found) }
  }
  const { identity, lastIndex, lastTerm } = found.survey
  await IncarnationTable.open({ ...store, clusterId: identity.clusterId })
  await refuseLostWritesIn(store, found.survey)
  return { level: 'ok', subject, text: `all files are intact; the log ends at index ${lastIndex}, term ${lastTerm}` }
}

async function adviceFor({ fileSystem, directory }: CheckedDirectory, found: Exclude<Diagnosis, { damage: null }>): Promise<string> {
  if (found.isRepairable) return LOCAL_REPAIR
  if (found.isAlone === undefined) return found.damage.hint ?? REPLACE
  if (!found.isAlone) return found.fetchesFrom === undefined ? PEER_REPAIR : FETCH
  if (!(await fileSystem.exists(`${directory}/tables`))) return KEEP
  const options = { fileSystem, dryRun: true }
  if (await rewindTables(directory, options)) return LOCAL_REPAIR
  return (await dropDamagedHistory(directory, options)) === null ? SALVAGE : DROP_HISTORY
}

function checkSpace(subject: string): Finding[] {
  const bytes = freeDiskBytes(subject)
  if (bytes === null || bytes >= LOW_DISK_BYTES) return []
  return [{ level: 'warning', subject, text: `the disk has ${Math.floor(bytes / 1024 ** 2)} MiB left`, next: 'Free space or enlarge it.' }]
}
