/** Connects self-repair and full-disk handling to a member's files, log messages, status page and metrics. */
import { crc32, NodeFileSystem, ValuePatcher } from '@balsa/host'
import {
  BalsaError,
  type Clock,
  DiskSpace,
  type FileSystem,
  quarantine,
  removeQuarantined,
  type RepairEvent,
  type RepairMethod,
  SelfRepair,
  type SelfRepairOptions,
} from '@balsa/raft'
import type { Logger } from '../base/logger.js'
import type { MemberMetrics } from '../base/metrics/member-metrics.js'
import type { MemberHost, OpenPartsOptions, Parts } from './member-parts.js'
import { hasPeerPort } from './member-options.js'

const REPAIRED: Readonly<Record<RepairMethod, string>> = {
  patch: 'repair: restored the damaged log records or values in place',
  rebuild: 'repair: rebuilding the data file from the local log; the old files are kept as *.damaged',
  trim: 'repair: dropped damaged log entries that were already applied; no data is lost, and the old log is kept as *.damaged',
  fetch: 'repair: kept the log and fetched the state from a peer; the old files are kept as *.damaged',
  reset: 'repair: fetching the state from the leader; the old files are kept as *.damaged',
}

const WAITING = {
  peers: 'repair: waiting for the other members; start them, or run balsactl recover if a majority is lost',
  space: 'repair: waiting for free disk space',
} as const

/** The `storage` field of /status. It covers the time since the process started. */
export interface StorageStatus {
  readonly diskFull: boolean
  readonly corruptions: number
  readonly lastCorruption: string | null
  readonly repairs: Readonly<Record<RepairMethod, number>>
}

export const loggedDiskSpace = (clock: Clock, logger: Logger): DiskSpace =>
  new DiskSpace(clock, (error) => {
    if (error === null) logger.info({}, 'disk space is available again: writes resume')
    else logger.error({ code: error.code, error: error.message }, 'the disk is full: writes are refused until there is free space')
  })

export const ACTIVITY = {
  open: 'verifying and opening the data directory',
  repair: 'repairing corrupt storage',
  space: 'waiting for free disk space',
} as const

export class StorageHealth {
  readonly repair: SelfRepair
  readonly space: DiskSpace
  readonly #logger: Logger
  readonly #repairs = { patch: 0, rebuild: 0, trim: 0, fetch: 0, reset: 0 }
  #corruptions = 0
  #lastCorruption: string | null = null
  #isStateEmpty = false
  #activity: keyof typeof ACTIVITY = 'open'

  constructor(
    { settings, lock, clock, random }: Omit<MemberHost, 'health'>,
    createTransport: SelfRepairOptions['createTransport'],
    space: DiskSpace,
  ) {
    const { logger, maxClusterVersion, fileSystem = new NodeFileSystem() } = settings
    this.#logger = logger
    this.space = space
    this.repair = new SelfRepair({
      fileSystem,
      directory: lock.path,
      crc32,
      clock,
      random,
      maxClusterVersion,
      createTransport: !hasPeerPort(settings) ? null : createTransport,
      expectsPeers: settings.members.length !== 1,
      statePatcher: new ValuePatcher(lock.path),
      quarantineState: () => quarantineTables(fileSystem, `${lock.path}/tables`),
      onEvent: (event) => this.#record(event),
    })
  }

  /** What keeps `open` from returning. */
  get activity(): string {
    return ACTIVITY[this.#isFull ? 'space' : this.#activity]
  }

  get #isFull(): boolean {
    return this.space.isFull || this.#activity === 'space'
  }

  get status(): StorageStatus {
    return {
      diskFull: this.#isFull,
      corruptions: this.#corruptions,
      lastCorruption: this.#lastCorruption,
      repairs: { ...this.#repairs },
    }
  }

  /** Opens the parts, with repairs as needed. */
  open(openOnce: () => Promise<Parts>, options: OpenPartsOptions): Promise<Parts> {
    return this.repair.open(async () => {
      const parts = await openOnce()
      if (this.#isStateEmpty || parts.storage.recovered.voteFloor !== undefined) await this.#catchUp(parts, options)
      this.exportTo(parts.metrics)
      return { ...parts, directory: { path: parts.directory.path, close: () => parts.directory.close().catch(ignoreDiskFull) } }
    }, options)
  }

  /** A half-filled state would report keys as absent and may not have authentication enabled yet, so no client gets to see it. */
  async #catchUp({ replica, directory, fate, options }: Parts, { signal }: OpenPartsOptions): Promise<void> {
    // Such a store can never get a quorum, which the caller reports.
    if (!hasPeerPort(options) && replica.status().configuration.voters.length > 1) return
    this.#activity = 'repair'
    try {
      await Promise.race([replica.waitFor('caught-up', signal === undefined ? {} : { signal }), fate.sealed.then(rethrow)])
    } catch (error) {
      // Failures to close are consequences of the error.
      await replica.close().catch(() => undefined)
      await directory.close().catch(() => undefined)
      throw (await replica.closed) ?? error
    }
    this.#isStateEmpty = false
    this.#logger.info({ appliedIndex: replica.status().appliedIndex }, 'repair: complete, the member has caught up')
  }

  #record(event: RepairEvent): void {
    this.#activity = event.type === 'waiting' && event.for === 'space' ? 'space' : 'repair'
    if (event.type === 'waiting') return this.#logger.warn({}, WAITING[event.for])
    if (event.type === 'damaged') {
      const { code, message } = event.error
      this.#corruptions++
      this.#lastCorruption = message
      return this.#logger.error({ code, error: message }, 'storage is corrupt: the member does not serve or vote until it is repaired')
    }
    this.#repairs[event.method]++
    this.#isStateEmpty ||= event.method !== 'patch'
    this.#logger.warn({ method: event.method }, REPAIRED[event.method])
  }

  /** Each set of parts has new metrics. */
  exportTo(metrics: MemberMetrics): void {
    metrics.corruptions.increment({}, this.#corruptions)
    for (const method of ['patch', 'rebuild', 'trim', 'fetch', 'reset'] as const)
      metrics.repairs.increment({ method }, this.#repairs[method])
    metrics.registry.collect(() => metrics.diskFull.set({}, Number(this.#isFull)))
  }
}

/** Closing flushes the data file. If there is no space for that, the next start applies the same entries from the log. */
function ignoreDiskFull(error: unknown): void {
  if (!(error instanceof BalsaError && error.code === 'DISK_FULL')) throw error
}

function rethrow(error: BalsaError): never {
  throw error
}

/** Data files go first. After a crash in between, CURRENT names a missing file, and the repair runs again. */
async function quarantineTables(fileSystem: FileSystem, directory: string): Promise<void> {
  if (!(await fileSystem.exists(directory))) return
  const isData = (name: string): boolean => name.endsWith('.mdb')
  if ((await fileSystem.list(directory)).some(isData)) await removeQuarantined(fileSystem, directory)
  await quarantine(fileSystem, directory, isData)
  await quarantine(fileSystem, directory, (name) => name === 'CURRENT' || name === 'STAGED')
}
