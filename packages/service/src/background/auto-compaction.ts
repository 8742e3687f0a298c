import { BalsaError, type Clock, type Timer } from '@balsa/raft'
import { errorFields, type Logger } from '../ports/logger.js'

/** The history to keep: a period, or a number of revisions. */
export type AutoCompactionSetting =
  | { readonly mode: 'periodic'; readonly retentionMs: number }
  | { readonly mode: 'revision'; readonly retention: number }

export interface AutoCompactionOptions {
  readonly setting: AutoCompactionSetting
  readonly clock: Clock
  readonly logger: Pick<Logger, 'info' | 'warn'>
  /** Only the leader compacts. Followers sample too, so that retention continues after a leader change. */
  readonly isLeader: () => boolean
  readonly revision: () => number
  readonly compact: (revision: number) => Promise<void>
}

const HOUR_MS = 3_600_000
const REVISION_STEP_MS = 300_000
const SHORTEST_STEP_MS = 100

/** Periodically compacts the history that is older than the configured retention. */
export class AutoCompaction {
  readonly #options: AutoCompactionOptions
  readonly #stepMs: number
  /** Samples of the store's revision over time, oldest first. */
  #samples: { readonly atMs: number; readonly revision: number }[] = []
  #compacted = 0
  #timer: Timer | null = null

  constructor(options: AutoCompactionOptions) {
    this.#options = options
    const { setting } = options
    this.#stepMs =
      setting.mode === 'revision' ? REVISION_STEP_MS : Math.max(SHORTEST_STEP_MS, Math.ceil(Math.min(setting.retentionMs, HOUR_MS) / 10))
    this.#schedule()
  }

  stop(): void {
    this.#timer?.cancel()
    this.#timer = null
  }

  #schedule(): void {
    this.#timer = this.#options.clock.setTimer(this.#stepMs, () => {
      this.#schedule()
      void this.#step()
    })
  }

  async #step(): Promise<void> {
    const { isLeader, compact, logger } = this.#options
    const revision = this.#due()
    if (revision <= this.#compacted || !isLeader()) return
    try {
      await compact(revision)
      this.#compacted = revision
      logger.info({ revision }, 'old revisions compacted')
    } catch (error) {
      // A client or another leader has already compacted.
      if (error instanceof BalsaError && error.code === 'COMPACTED') this.#compacted = revision
      else logger.warn({ revision, ...errorFields(error) }, 'automatic compaction failed; retrying later')
    }
  }

  /** Returns the revision to compact to, or 0 if none is due. */
  #due(): number {
    const { setting, clock, revision } = this.#options
    if (setting.mode === 'revision') return Math.max(0, revision() - setting.retention)
    const nowMs = clock.now()
    this.#samples.push({ atMs: nowMs, revision: revision() })
    const old = this.#samples.filter(({ atMs }) => atMs <= nowMs - setting.retentionMs)
    const newestOld = old.at(-1)
    if (newestOld === undefined) return 0
    this.#samples = this.#samples.slice(old.length - 1)
    return newestOld.revision
  }
}
