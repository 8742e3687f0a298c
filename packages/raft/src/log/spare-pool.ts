/**
 * Preallocates segment files, named `spare-<number>.tmp`. Overwriting zeros or an old segment makes an fsync about twice as fast as growing
 * the file (measured on ext4).
 */
import { BalsaError, messageOf } from '@balsa/util/internal'
import type { FileHandle, FileSystem } from '../ports/file-system.js'
import { diskFullBehind, isDiskFull } from '../space/disk-space.js'
import type { SpaceKeeper } from '../space/space-keeper.js'
import { isSpareName, spareName } from './segment.js'

/**
 * The bytes of zeros written in the background per fsync and event-loop iteration. It is small so that neither the loop nor the log's
 * fsyncs wait long: allocating a page can take 10 us on a virtual machine.
 */
const SYNCED_BYTES = 256 * 1024
/**
 * The buffer for each write of zeros. It is small because Linux caches each write as one unit (a folio), and every later small write or
 * fsync walks all blocks of that unit. With writes of 1 MiB, that costs a sixth more CPU time.
 */
const ZEROS = new Uint8Array(16 * 1024)
/** The most retired segments that are kept for reuse; the rest are deleted. One compaction can retire several. */
const MAX_SPARES = 4
/** The room for new records in a segment that recovery creates on a full disk. It suffices for elections, and so for reads. */
const RECOVERY_ROOM_BYTES = 64 * 1024
/** The largest of the small segments with which release 0.9.0 began a log. */
const SMALL_SEGMENT_BYTES = 1024 * 1024

export interface Spare {
  readonly handle: FileHandle
  readonly path: string
  readonly capacity: number
}

export class SparePool {
  /** Frees disk space. `take` calls it before each retry on a full disk. */
  reclaim: (() => Promise<void>) | null = null
  readonly #fileSystem: FileSystem
  readonly #space: SpaceKeeper | undefined
  readonly #directory: string
  readonly #fullBytes: number
  /** The length of new segments. It is below `#fullBytes` only in a log that began with small ones. */
  #segmentBytes: number
  #ready: Pick<Spare, 'path' | 'capacity'>[] = []
  #nextNumber = 1
  /** After a failure, probably on a full disk, it stays set until `take`. Each further try would briefly take the free space. */
  #preparing: Promise<void> | null = null
  /** Whether the log waits for the spare that is being prepared. */
  #isAwaited = false

  constructor(fileSystem: FileSystem, directory: string, segmentBytes: number, space?: SpaceKeeper, firstBytes: number = segmentBytes) {
    this.#space = space
    this.#fileSystem = fileSystem
    this.#directory = directory
    this.#fullBytes = segmentBytes
    this.#segmentBytes = Math.min(firstBytes, segmentBytes)
  }

  /** How many more files the pool would keep. Unless space is ample it keeps one, so that other files get the rest. */
  get freeSlots(): number {
    return Math.max(0, ((this.#space?.isLogAmple ?? true) ? MAX_SPARES : 1) - this.#ready.length)
  }

  #newPath(): string {
    return `${this.#directory}/${spareName(this.#nextNumber++)}`
  }

  /**
   * Removes the spares of an earlier run. They cannot be reused: after a failed sync the page cache may show a length that the disk does
   * not have.
   */
  async removeLeftovers(names: readonly string[]): Promise<void> {
    for (const name of names.filter(isSpareName)) {
      this.#nextNumber = Math.max(this.#nextNumber, Number(/\d+/.exec(name)?.[0]) + 1)
      await this.#fileSystem.remove(`${this.#directory}/${name}`)
    }
  }

  /**
   * Renames a retired segment to a spare. The spare is not reused until `recycled` is called: before the rename is durable, a crash could
   * bring back the old name with new contents.
   */
  async retire(path: string): Promise<string> {
    const spare = this.#newPath()
    await this.#fileSystem.rename(path, spare)
    return spare
  }

  /** Makes retired files available for reuse. Call it after the directory has been synced. */
  recycled(paths: readonly string[]): void {
    this.#ready.push(...paths.map((path) => ({ path, capacity: this.#fullBytes })))
  }

  /** Starts creating a spare in the background if none is ready. After a failure, only `take` retries and reports the error. */
  prepare(afterBytes = 0): void {
    this.#segmentBytes = Math.min(this.#fullBytes, Math.max(this.#segmentBytes, 2 * afterBytes))
    if (this.#preparing !== null || this.#ready.length > 0) return
    this.#preparing = this.#create(this.#segmentBytes, this.#spareFileSystem, () => !this.#isAwaited)
      .then(async ({ handle, ...spare }) => {
        await handle.close()
        this.#ready.push(spare)
        this.#preparing = null
      })
      .catch(() => undefined)
  }

  /** Resolves when no spare is being created. */
  async idle(): Promise<void> {
    await this.#preparing
  }

  /** Returns an open, preallocated file of at least `bytes`. Its contents are durable, but its name need not be. */
  take(bytes: number): Promise<Spare> {
    if (this.#space === undefined) return this.#take(bytes)
    let attempts = 0
    return this.#space.retry(async () => {
      if (attempts++ > 0) await this.reclaim?.()
      return this.#take(bytes)
    })
  }

  /** Like `take`, for a log that is opening. If a whole segment does not fit, it returns little more than `bytes`. */
  takeForRecovery(bytes: number): Promise<Spare> {
    return this.#create(Math.max(bytes, this.#segmentBytes), this.#space?.nonWaiting).catch((error: unknown) => {
      if (!isDiskFull(error)) throw error
      return this.#create(bytes + Math.min(RECOVERY_ROOM_BYTES, this.#segmentBytes), this.#fileSystem)
    })
  }

  /**
   * Returns a successor for a small segment that an opening finds, because a segment's room is what keeps a member working on a full disk.
   * That is a whole segment if one fits, or else a small one with several times the room. Returns null if none is needed or fits.
   */
  async takeAfterSmall(capacity: number, roomBytes: number): Promise<Spare | null> {
    if (capacity > SMALL_SEGMENT_BYTES || this.#segmentBytes <= SMALL_SEGMENT_BYTES) return null
    const smallSizes = [SMALL_SEGMENT_BYTES, RECOVERY_ROOM_BYTES].filter((bytes) => bytes > 4 * roomBytes)
    for (const bytes of [this.#segmentBytes, ...smallSizes]) {
      try {
        return await this.#create(bytes, this.#space?.nonWaiting)
      } catch (error) {
        if (!isDiskFull(error)) throw error
      }
    }
    return null
  }

  async #take(bytes: number): Promise<Spare> {
    if (bytes > this.#segmentBytes) return this.#create(bytes)
    this.#isAwaited = true
    await this.#preparing
    this.#isAwaited = false
    this.#preparing = null
    const [ready] = this.#ready
    if (ready === undefined || ready.capacity < bytes) return this.#create(this.#segmentBytes)
    this.#ready.shift()
    return { ...ready, handle: await this.#fileSystem.open(ready.path, 'readwrite') }
  }

  get #spareFileSystem(): FileSystem {
    return (this.#space?.givesWay === true ? this.#space.nonWaiting : undefined) ?? this.#fileSystem
  }

  /** A log that waits for this file has no fsyncs of its own that the zeros could delay, so one fsync at the end suffices. */
  async #create(bytes: number, fileSystem = this.#spareFileSystem, isInBackground = () => false): Promise<Spare> {
    const path = this.#newPath()
    const handle = await fileSystem.open(path, 'create')
    try {
      for (let position = 0; position < bytes;) {
        handle.write(position, ZEROS.subarray(0, Math.min(ZEROS.length, bytes - position)))
        position += ZEROS.length
        if (position >= bytes || (position % SYNCED_BYTES === 0 && isInBackground())) await syncDisposable(handle)
      }
      return { handle, path, capacity: bytes }
    } catch (error) {
      // Ignore further failures, so that the original error is reported. The next startup removes the file.
      await handle.close().catch(() => undefined)
      await this.#fileSystem.remove(path).catch(() => undefined)
      throw error
    }
  }
}

const durable = (): void => undefined

/**
 * Syncs a file and then calls `then`. Returns null if the sync completed synchronously. Throws SYNC_FAILED (fatal), because after a failed
 * sync the kernel may have dropped the written data.
 */
export function syncOrFail(handle: FileHandle, then: () => void = durable): Promise<void> | null {
  const failed = (cause: unknown): never => {
    const reason = messageOf(cause)
    throw new BalsaError('SYNC_FAILED', `${handle.path}: sync failed: ${reason}`, {
      cause,
      hint: 'Check the disk. After a restart the member recovers from what is on the disk.',
    })
  }
  let synced: Promise<void> | null
  try {
    synced = handle.datasync()
  } catch (cause) {
    return failed(cause)
  }
  if (synced !== null) return synced.then(then, failed)
  then()
  return null
}

/** Like `syncOrFail`, for a file that the caller discards after a failure. Throws DISK_FULL if the sync found no space. */
export async function syncDisposable(handle: FileHandle): Promise<void> {
  try {
    await syncOrFail(handle)
  } catch (error) {
    throw diskFullBehind(error)
  }
}
