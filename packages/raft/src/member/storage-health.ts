/** Logs and counts a member's shortages and repairs. */
import type { Clock } from '../ports/clock.js'
import { isOutOfDescriptors, Shortage } from '../space/disk-space.js'
import { SpaceKeeper } from '../space/space-keeper.js'
import type { RepairEvent, RepairMethod } from '../repair/self-repair.js'
import type { MemberLogger } from './options.js'
import { StorageEvent } from './storage-events.js'

const REPAIRED: Readonly<Record<RepairMethod, string>> = {
  patch: 'repair: restored the damaged log records or values in place',
  rebuild: 'repair: rebuilding the data file from the local log; the old files are kept as *.damaged',
  trim: 'repair: dropped damaged log entries that were already applied; no data is lost, and the old log is kept as *.damaged',
  rewind: 'repair: returned to an intact checkpoint; replaying the log, and no data is lost',
  compact: 'repair: rewrote the data files, and compacted the history past any damaged old revisions; every current key is intact',
  reopen: 'repair: the last checkpoint and the log are intact; replaying the log, and no data is lost',
  fetch: 'repair: kept the log and fetched the state from a peer; the old files are kept as *.damaged',
  reset: 'repair: fetching the state from the leader; the old files are kept as *.damaged',
}

const WAITING = {
  peers: 'repair: waiting for the other members; start them, or run balsactl recover if a majority is lost',
  space: 'repair: waiting for free disk space',
} as const

const ACTIVITY = {
  open: 'verifying and opening the data directory',
  repair: 'repairing corrupt storage',
  space: 'waiting for free disk space',
} as const

/** The `storage` field of /status. It covers the time since the process started. */
export interface StorageStatus {
  readonly diskFull: boolean
  readonly corruptions: number
  readonly lastCorruption: string | null
  readonly repairs: Readonly<Record<RepairMethod, number>>
}

export class StorageHealth {
  readonly space: SpaceKeeper
  readonly descriptors: Shortage
  /** A repair has discarded the state, and the member has not caught up since. */
  isStatePartial = false
  readonly #logger: MemberLogger
  readonly #repairs = { patch: 0, rebuild: 0, trim: 0, rewind: 0, compact: 0, reopen: 0, fetch: 0, reset: 0 }
  #corruptions = 0
  #lastCorruption: string | null = null
  #activity: keyof typeof ACTIVITY = 'open'

  constructor(clock: Clock, logger: MemberLogger) {
    this.#logger = logger
    this.space = new SpaceKeeper(clock, (error) => {
      if (error === null) logger.info({ event: StorageEvent.diskAvailable }, 'disk space is available again: writes resume')
      else
        logger.error(
          { event: StorageEvent.diskFull, code: error.code, error: error.message },
          'the disk is full: writes are refused until there is free space',
        )
    })
    const onChange = (error: Error | null): void => {
      if (error === null) logger.info({}, 'file descriptors are available again')
      else logger.error({ error: error.message }, 'out of file descriptors: calls may wait until some are free')
    }
    this.descriptors = new Shortage(clock, onChange, isOutOfDescriptors)
  }

  /** Describes what the member is doing instead of serving. */
  get activity(): string {
    if (this.#isFull) return ACTIVITY.space
    return ACTIVITY[this.isStatePartial ? 'repair' : this.#activity]
  }

  get #isFull(): boolean {
    return this.space.isFull || this.#activity === 'space'
  }

  get status(): StorageStatus {
    return { diskFull: this.#isFull, corruptions: this.#corruptions, lastCorruption: this.#lastCorruption, repairs: { ...this.#repairs } }
  }

  /** Makes file operations wait when disk space or file descriptors run out. */
  startWaiting(): void {
    this.space.start()
    this.descriptors.start()
  }

  /** Makes file operations fail when disk space or file descriptors run out, so that shutdown never hangs. */
  readonly stopWaiting = (): void => {
    this.space.close()
    this.descriptors.close()
  }

  record(event: RepairEvent): void {
    this.#activity = event.type === 'waiting' && event.for === 'space' ? 'space' : 'repair'
    if (event.type === 'waiting' && event.obstacle !== undefined)
      return this.#logger.error({}, `repair: waiting, because ${event.obstacle}`)
    if (event.type === 'waiting') return this.#logger.warn({ event: StorageEvent.repair }, WAITING[event.for])
    if (event.type === 'damaged') {
      const { code, message } = event.error
      this.#corruptions++
      this.#lastCorruption = message
      return this.#logger.error({ code, error: message }, 'storage is corrupt: the member does not serve or vote until it is repaired')
    }
    this.#repairs[event.method]++
    this.isStatePartial ||= event.method !== 'patch'
    this.#logger.warn({ event: StorageEvent.repair, method: event.method }, REPAIRED[event.method])
  }
}
