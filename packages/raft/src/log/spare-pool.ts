/**
 * Preallocates segment files, named `spare-<number>.tmp`. Overwriting zeros or an old segment makes an fsync about twice as fast as growing
 * the file (measured on ext4).
 *
 * A whole segment takes 64 fsyncs to create, so a new log begins with smaller ones. But a segment's unused part is also what keeps a member
 * working when its disk fills. So while the segments are small, a placeholder file holds the space of a whole one. The placeholder is
 * written but not synced. It becomes the first whole segment, earlier than planned if the disk is full.
 */
import { BalsaError, messageOf } from '../base/errors.js'
import type { FileHandle, FileSystem } from '../ports/file-system.js'
import { isDiskFull } from '../space/disk-space.js'
import type { SpaceKeeper } from '../space/space-keeper.js'
import { isSpareName, spareName } from './segment.js'

/**
 * The bytes of zeros written per fsync and event-loop iteration. It is small so that neither the loop nor the log's fsyncs wait long:
 * allocating a page can take 10 us on a virtual machine.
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
/** The sizes of a growing log's first segments. The first holds about 120 sequential writes. */
const SMALL_SEGMENT_BYTES: readonly number[] = [64 * 1024, 1024 * 1024]

interface Spare {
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
  readonly #segmentBytes: number
  #ready: string[] = []
  /** The sizes of the small segments that are still to be created. */
  #smallSizes: number[] = []
  #readySmall: Omit<Spare, 'handle'> | null = null
  #placeholder: string | null = null
  /** Whether the placeholder did not fit when the log opened, and is still wanted. */
  #lacksPlaceholder = false
  #restoringPlaceholder: Promise<void> | null = null
  #nextNumber = 1
  /** After a failure, probably on a full disk, it stays set until `take`. Each further try would briefly take the free space. */
  #preparing: Promise<void> | null = null

  constructor(fileSystem: FileSystem, directory: string, segmentBytes: number, space?: SpaceKeeper) {
    this.#space = space
    this.#fileSystem = fileSystem
    this.#directory = directory
    this.#segmentBytes = segmentBytes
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

  /** Makes a new log begin with small segments. Like `take`, it needs the space of a whole one. */
  async startSmall(): Promise<void> {
    await (this.#space?.retry(() => this.#holdPlaceholder()) ?? this.#holdPlaceholder())
    this.#smallSizes = [...SMALL_SEGMENT_BYTES]
  }

  /** Continues the growth of a recovered log whose newest segment has `capacity`. The log opens even if the placeholder does not fit. */
  async resumeGrowth(capacity: number): Promise<void> {
    if (!this.isSmall(capacity)) return
    this.#smallSizes = SMALL_SEGMENT_BYTES.filter((bytes) => bytes > capacity)
    await this.#holdPlaceholder().catch((error: unknown) => {
      if (!isDiskFull(error)) throw error
      this.#lacksPlaceholder = true
    })
  }

  /**
   * Creates the placeholder that did not fit when the log opened, if the disk now reports room for two. It tries only once, because the
   * report may miss a quota, and each try would briefly take the free space.
   */
  restorePlaceholder(): void {
    if (!this.#lacksPlaceholder || (this.#space?.workingBytes(this.#directory) ?? 0) < 2 * this.#segmentBytes) return
    this.#lacksPlaceholder = false
    this.#restoringPlaceholder = this.#holdPlaceholder().catch(() => undefined)
  }

  /** Whether a segment of this size is one of a growing log's first ones. */
  isSmall(capacity: number): boolean {
    return SMALL_SEGMENT_BYTES.includes(capacity) && SMALL_SEGMENT_BYTES.every((bytes) => bytes < this.#segmentBytes)
  }

  async #holdPlaceholder(): Promise<void> {
    const path = this.#newPath()
    const handle = await this.#nonWaiting.open(path, 'create')
    await this.#removeOnFailure(handle, path, async () => {
      for (let position = 0; position < this.#segmentBytes; position += ZEROS.length) handle.write(position, ZEROS)
    })
    await handle.close()
    this.#placeholder = path
  }

  get #nonWaiting(): FileSystem {
    return this.#space?.nonWaiting ?? this.#fileSystem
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
    this.#ready.push(...paths)
  }

  /** Starts creating a spare in the background if none is ready. After a failure, only `take` retries and reports the error. */
  prepare(): void {
    if (this.#preparing !== null || this.#ready.length > 0 || this.#readySmall !== null) return
    this.#preparing = this.#createNext(0)
      .then(async ({ handle, path, capacity }) => {
        await handle.close()
        if (capacity === this.#segmentBytes) this.#ready.push(path)
        else this.#readySmall = { path, capacity }
        this.#preparing = null
      })
      .catch(() => undefined)
  }

  /** Resolves when no spare is being created. */
  async idle(): Promise<void> {
    await this.#preparing
  }

  /**
   * Deletes a store's placeholder, so that a small store has a small directory. Any other member leaves it for its next start: if the disk
   * fills meanwhile, only a log with room lets it go on until it notices. The next startup removes what is left, and so frees that space.
   */
  async close(): Promise<void> {
    this.#lacksPlaceholder = false
    await this.idle()
    await this.#restoringPlaceholder
    const path = this.#placeholder
    this.#placeholder = null
    if (path !== null && this.#space?.hasKeptReserve !== false) await this.#nonWaiting.remove(path).catch(() => undefined)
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

  async #take(bytes: number): Promise<Spare> {
    if (bytes > this.#segmentBytes) return this.#create(bytes)
    await this.#preparing
    this.#preparing = null
    const small = this.#readySmall
    this.#readySmall = null
    if (small !== null) {
      if (small.capacity >= bytes) return { ...small, handle: await this.#fileSystem.open(small.path, 'readwrite') }
      await this.#fileSystem.remove(small.path)
    }
    const path = this.#ready.shift()
    if (path === undefined) return this.#createNext(bytes)
    return { handle: await this.#fileSystem.open(path, 'readwrite'), path, capacity: this.#segmentBytes }
  }

  /** Creates the next small segment that holds `bytes`. If there is none, or it does not fit on the disk, it creates a whole one. */
  async #createNext(bytes: number): Promise<Spare> {
    const smallBytes = this.#smallSizes.find((size) => size >= bytes)
    if (smallBytes !== undefined) {
      try {
        const spare = await this.#create(smallBytes, this.#nonWaiting)
        this.#smallSizes = this.#smallSizes.filter((size) => size > smallBytes)
        return spare
      } catch (error) {
        // Without a placeholder, a whole segment would not fit either. `take` retries the small one.
        if (!isDiskFull(error) || this.#placeholder === null) throw error
      }
    }
    this.#smallSizes = []
    await this.#restoringPlaceholder
    const path = this.#placeholder
    this.#placeholder = null
    if (path === null || !(await this.#fileSystem.exists(path))) {
      const spare = await this.#create(this.#segmentBytes)
      this.#lacksPlaceholder = false
      return spare
    }
    // Write the zeros again: the kernel may have failed to write the placeholder's pages back, and then treats them as clean.
    return this.#fill(await this.#spareFileSystem.open(path, 'readwrite'), path, this.#segmentBytes)
  }

  get #spareFileSystem(): FileSystem {
    return this.#space?.givesWay === true ? this.#nonWaiting : this.#fileSystem
  }

  async #create(bytes: number, fileSystem = this.#spareFileSystem): Promise<Spare> {
    const path = this.#newPath()
    return this.#fill(await fileSystem.open(path, 'create'), path, bytes)
  }

  async #fill(handle: FileHandle, path: string, bytes: number): Promise<Spare> {
    await this.#removeOnFailure(handle, path, async () => {
      for (let position = 0; position < bytes; ) {
        handle.write(position, ZEROS.subarray(0, Math.min(ZEROS.length, bytes - position)))
        position += ZEROS.length
        if (position % SYNCED_BYTES === 0 || position >= bytes) await syncOrFail(handle)
      }
    })
    return { handle, path, capacity: bytes }
  }

  async #removeOnFailure(handle: FileHandle, path: string, write: () => Promise<void>): Promise<void> {
    try {
      await write()
    } catch (error) {
      await handle.close()
      // Ignore a failed removal, so that the original error is reported. The next startup removes the file.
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
