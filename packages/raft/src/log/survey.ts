/** Read-only inspection of a stopped member's data directory. */
import { BalsaError } from '@balsa/util/internal'
import { isStateless, isWitness } from '../core/witness.js'
import type { Crc32 } from '../ports/checksum.js'
import type { FileSystem } from '../ports/file-system.js'
import {
  type Configuration,
  formatId,
  type HardState,
  type LogIndex,
  type SnapshotMeta,
  type Term,
  ZERO_INDEX,
  ZERO_TERM,
} from '../base/types.js'
import { homeOf, readIdentity, type StoredIdentity } from './identity-file.js'
import { type RecoveredLog, recoverLog } from './recovery.js'
import { findNewestSnapshot } from './snapshot-store.js'
import { findLogDirectory } from './wal-directory.js'

export interface StoreOptions {
  readonly fileSystem: FileSystem
  /** One member's directory. The host's directory lock must ensure that no other process uses it. */
  readonly directory: string
  readonly crc32: Crc32
}

export interface StoreSurvey {
  readonly identity: StoredIdentity
  readonly hardState: HardState
  /** The index of the last entry in the log or the snapshot. */
  readonly lastIndex: LogIndex
  readonly lastTerm: Term
  /** The snapshot's index, up to which all entries are known to be committed. 0 without a snapshot. */
  readonly snapshotIndex: LogIndex
  readonly snapshotTerm: Term
  /** The log's files hold every entry after this index. It is at most `snapshotIndex`, which is also the default. */
  readonly baseIndex?: number
  /** The active configuration: the latest in the log, committed or not. */
  readonly configuration: Configuration
  /** False for a current or former witness, which lacks commands and state. */
  readonly holdsData: boolean
}

/** The contents of a data directory, as recovery reads them. */
export interface ReadStore {
  readonly identity: StoredIdentity
  readonly logDirectory: string
  readonly snapshot: { readonly meta: SnapshotMeta; readonly path: string } | null
  readonly log: RecoveredLog
}

const CACHE_BYTES = 0

/** Throws CORRUPT, MISSING_SEGMENT, IDENTITY_MISMATCH, IO_ERROR (all fatal). */
export async function readStore({ fileSystem, directory, crc32 }: StoreOptions): Promise<ReadStore> {
  const identity = await readIdentity(fileSystem, directory, crc32)
  const home = homeOf(directory, identity.home)
  return readHome({ fileSystem, directory: home, crc32 }, identity)
}

/** Like {@link readStore}, for a folder that no identity file refers to yet. */
export async function readHome({ fileSystem, directory: home, crc32 }: StoreOptions, identity: StoredIdentity): Promise<ReadStore> {
  const names = await fileSystem.list(home)
  const snapshot = await findNewestSnapshot({ fileSystem, directory: home, identity, crc32 }, names)
  const logDirectory = await findLogDirectory(fileSystem, home, identity)
  const options = { fileSystem, directory: logDirectory, identity, crc32, cacheBytes: CACHE_BYTES, snapshot: snapshot?.meta ?? null }
  const log = await recoverLog(options, await fileSystem.list(logDirectory))
  if (log === null) {
    throw new BalsaError('MISSING_SEGMENT', `${home} belongs to member ${formatId(identity.memberId)} and holds no segment of the log`)
  }
  return { identity, logDirectory, snapshot, log }
}

/** Throws CORRUPT, MISSING_SEGMENT, IDENTITY_MISMATCH, IO_ERROR (all fatal). */
export async function surveyStore(options: StoreOptions): Promise<StoreSurvey> {
  const { identity, snapshot, log } = await readStore(options)
  const { index: snapshotIndex, term: snapshotTerm } = snapshot?.meta ?? { index: ZERO_INDEX, term: ZERO_TERM }
  const configuration = newestConfiguration(log, snapshot?.meta ?? null)
  const whole = log.strippedFrom === null && (snapshot === null || !isStateless(snapshot.meta))
  return {
    identity,
    hardState: log.state.hardState,
    lastIndex: log.discard ? snapshotIndex : log.state.lastIndex,
    lastTerm: log.discard ? snapshotTerm : (log.state.lastTerm ?? ZERO_TERM),
    snapshotIndex,
    snapshotTerm,
    baseIndex: log.discard ? snapshotIndex : Math.min(snapshotIndex, log.state.firstIndex - 1),
    configuration,
    holdsData: whole && !isWitness(configuration, identity.memberId),
  }
}

function newestConfiguration(log: RecoveredLog, snapshot: SnapshotMeta | null): Configuration {
  const inLog = log.discard ? undefined : log.configurations.findLast(({ index }) => index > (snapshot?.index ?? 0))
  return inLog?.configuration ?? snapshot?.configuration ?? log.headConfiguration
}
