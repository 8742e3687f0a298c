import { Scheduler, type Steps } from '@balsa/machine/internal'
import { BalsaError, type Clock, type Crc32, type FileSystem } from '@balsa/raft'

const KiB = 1024
const MiB = 1024 * KiB

/** Sizes and delays. None is part of the file format, so tests and the simulator lower them freely. */
export interface EngineLimits {
  /** A leaf splits above this size. */
  readonly leafBytes: number
  /** A node splits above this many entries. */
  readonly fanout: number
  /** Longer values of current keys are stored outside the tree. */
  readonly inlineBytes: number
  /** The size of one write call. */
  readonly chunkBytes: number
  /** A synced file is padded to a multiple of this size, so that a torn write cannot damage what is already durable. */
  readonly sectorBytes: number
  /** The size at which the engine starts a new segment file. The engine raises this size as the store grows. */
  readonly segmentBytes: number
  readonly cacheBytes: number
  /** A checkpoint starts once changed nodes take this much memory. */
  readonly dirtyBytes: number
  /** Garbage bytes that are tolerated in a store of any size. Appending this many bytes of values also starts a checkpoint. */
  readonly slackBytes: number
  /** A checkpoint starts this long after a change, at the latest. */
  readonly maxDelayMs: number
  /** A checkpoint that is cheap starts once a restart would have to apply this many log entries again. */
  readonly replayEntries: number
  /** Background work yields to the event loop after this long. */
  readonly sliceMs: number
}

const DEFAULT_LIMITS: EngineLimits = {
  leafBytes: 4 * KiB,
  fanout: 128,
  inlineBytes: 128,
  chunkBytes: 256 * KiB,
  sectorBytes: 4 * KiB,
  segmentBytes: 16 * MiB,
  cacheBytes: 96 * MiB,
  dirtyBytes: 64 * MiB,
  slackBytes: 64 * MiB,
  maxDelayMs: 5000,
  replayEntries: Number.POSITIVE_INFINITY,
  sliceMs: 4,
}

export interface EngineFiles {
  /** Its handles must have `readSync`. */
  readonly fileSystem: FileSystem
  readonly directory: string
  /** Background work runs on this clock's scheduler. */
  readonly clock: Clock
  readonly crc32: Crc32
  readonly limits?: Partial<EngineLimits> | undefined
  /** Retries a call that hit a full disk, and must stop retrying before the engine closes. If unset, a full disk fails the engine. */
  readonly retry?: (<Result>(attempt: () => Result | Promise<Result>) => Promise<Result>) | undefined
}

export type OnScanProgress = (bytes: number, totalBytes: number) => void

export const corrupt = (path: string, detail: string): BalsaError =>
  new BalsaError('CORRUPT', `the data file ${path} is damaged: ${detail}`)

export const stopped = (): BalsaError => new BalsaError('STOPPED', 'the backend is closed')

export const hasCode = (error: unknown, ...codes: readonly string[]): error is BalsaError =>
  error instanceof BalsaError && codes.includes(error.code)

/** Converts an IO_ERROR (an unreadable sector) to CORRUPT, so that the member repairs the file. */
export const asDamage = (error: unknown): unknown =>
  hasCode(error, 'IO_ERROR') ? new BalsaError('CORRUPT', `a data file is damaged: ${error.message}`, { cause: error }) : error

/** The ports and limits that all parts of one engine share. Those parts also wait for each other here, through `until` and `notify`. */
export class EngineContext {
  readonly fileSystem: FileSystem
  readonly directory: string
  readonly clock: Clock
  readonly crc32: Crc32
  readonly limits: EngineLimits
  readonly retry: NonNullable<EngineFiles['retry']>
  /** Reports a failed read or write, which stops the engine. */
  readonly fail: (error: unknown) => void
  #waiters: (() => void)[] = []

  constructor(files: EngineFiles, fail: (error: unknown) => void = () => undefined) {
    this.fileSystem = files.fileSystem
    this.directory = files.directory
    this.clock = files.clock
    this.crc32 = files.crc32
    this.limits = { ...DEFAULT_LIMITS, ...files.limits }
    this.retry = files.retry ?? (async (attempt) => attempt())
    this.fail = fail
  }

  path(name: string): string {
    return `${this.directory}/${name}`
  }

  /** Waits until `condition` holds or throws. It is evaluated again after each `notify`. */
  async until(condition: () => boolean): Promise<void> {
    while (!condition()) await new Promise<void>((resolve) => this.#waiters.push(resolve))
  }

  notify(): void {
    if (this.#waiters.length > 0) for (const wake of this.#waiters.splice(0)) wake()
  }

  /** Runs `steps` in time slices. Each step waits until `mayContinue`, which cancels the work by throwing. */
  async inSlices<Result>(steps: Steps<Result>, mayContinue: () => boolean = () => true): Promise<Result> {
    for (;;) {
      const untilMs = this.clock.now() + this.limits.sliceMs
      do {
        while (!mayContinue()) await this.until(mayContinue)
        const next = steps.next()
        if (next.done === true) return next.value
      } while (this.clock.now() < untilMs)
      this.notify()
      await Scheduler.of(this.clock).next('machine')
    }
  }
}
