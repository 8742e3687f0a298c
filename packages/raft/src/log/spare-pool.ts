/**
 * Segment files made ready in advance: writing into space that exists and holds zeros (or an old segment) makes a sync about twice
 * as fast as one that must also record a growing file (ext4, measured). Names: `spare-<number>.tmp`.
 */
import { BalsaError, messageOf } from '../errors.js'
import type { FileHandle, FileSystem } from '../ports/file-system.js'
import { isSpareName, spareName } from './segment.js'

/**
 * The bytes written per fsync and event-loop iteration. Small, so that neither the loop nor the log's fsyncs wait long: allocating a page
 * takes a virtual machine up to 10 us.
 */
const SYNCED_BYTES = 256 * 1024
/**
 * The unit of each write, shared by all files. Linux caches one write as one folio, and a later small write or fsync visits all of that
 * folio's blocks. With units of 1 MiB, that costs a sixth more CPU time.
 */
const ZEROS = new Uint8Array(16 * 1024)
/** More retired segments than these are deleted instead of kept. Several, since a compaction frees several at once. */
const MAX_SPARES = 4

/** Files that fail on a full disk instead of waiting, so that a partial file does not keep the last free space. */
export interface NonWaitingFiles {
  readonly fileSystem: FileSystem
  /** Repeats `attempt` until it finds space. */
  retry<Result>(attempt: () => Promise<Result>): Promise<Result>
}

interface Spare {
  readonly handle: FileHandle
  readonly path: string
  readonly capacity: number
}

export class SparePool {
  /** With `NonWaitingFiles`, `take` calls this before it tries again on a full disk. */
  reclaim: (() => Promise<void>) | null = null
  readonly #fileSystem: FileSystem
  readonly #nonWaiting: NonWaitingFiles | undefined
  readonly #directory: string
  readonly #segmentBytes: number
  #ready: string[] = []
  #nextNumber = 1
  #preparing: Promise<void> | null = null
  /** Preparing a spare failed, probably on a full disk. Each retry would briefly take the remaining space from other files. */
  #hasFailed = false

  constructor(fileSystem: FileSystem, directory: string, segmentBytes: number, nonWaiting?: NonWaitingFiles) {
    this.#nonWaiting = nonWaiting
    this.#fileSystem = fileSystem
    this.#directory = directory
    this.#segmentBytes = segmentBytes
  }

  /** How many more files the pool would keep. */
  get freeSlots(): number {
    return Math.max(0, MAX_SPARES - this.#ready.length)
  }

  #path(name: string): string {
    return `${this.#directory}/${name}`
  }

  #newName(): string {
    return spareName(this.#nextNumber++)
  }

  /**
   * Removes the spares of an earlier run. They cannot be reused: after a failed sync the page cache may show a length that the disk does
   * not have.
   */
  async removeLeftovers(names: readonly string[]): Promise<void> {
    for (const name of names.filter(isSpareName)) {
      this.#nextNumber = Math.max(this.#nextNumber, Number(/\d+/.exec(name)?.[0]) + 1)
      await this.#fileSystem.remove(this.#path(name))
    }
  }

  /**
   * Gives a retired segment the name of a spare. It may be taken only after `recycled`: until its new name is durable, a crash could bring
   * back the old one with new bytes in it.
   */
  async retire(path: string): Promise<string> {
    const name = this.#newName()
    await this.#fileSystem.rename(path, this.#path(name))
    return name
  }

  /** The directory was synced: the retired files may be overwritten. */
  recycled(names: readonly string[]): void {
    this.#ready.push(...names)
  }

  /** Starts to make a spare ready in the background when there is none. After a failure only `take` tries again, and reports. */
  prepare(): void {
    if (this.#preparing !== null || this.#ready.length > 0 || this.#hasFailed) return
    this.#preparing = this.#create(this.#segmentBytes)
      .then(async ({ handle, name }) => {
        await handle.close()
        this.#ready.push(name)
      })
      .catch(() => {
        this.#hasFailed = true
      })
      .finally(() => {
        this.#preparing = null
      })
  }

  /** Resolves when nothing happens in the background. */
  async idle(): Promise<void> {
    await this.#preparing
  }

  /** Returns an open, preallocated file of at least `bytes`. Its contents are durable, but its name need not be. */
  take(bytes: number): Promise<Spare> {
    if (this.#nonWaiting === undefined) return this.#take(bytes)
    let attempts = 0
    return this.#nonWaiting.retry(async () => {
      if (attempts++ > 0) await this.reclaim?.()
      return this.#take(bytes)
    })
  }

  async #take(bytes: number): Promise<Spare> {
    if (bytes > this.#segmentBytes) {
      const { handle, name } = await this.#create(bytes)
      return { handle, path: this.#path(name), capacity: bytes }
    }
    await this.#preparing
    this.#hasFailed = false
    const ready = this.#ready.shift()
    if (ready !== undefined) {
      const path = this.#path(ready)
      return { handle: await this.#fileSystem.open(path, 'readwrite'), path, capacity: this.#segmentBytes }
    }
    const { handle, name } = await this.#create(this.#segmentBytes)
    return { handle, path: this.#path(name), capacity: this.#segmentBytes }
  }

  async #create(bytes: number): Promise<{ readonly handle: FileHandle; readonly name: string }> {
    const name = this.#newName()
    const handle = await (this.#nonWaiting?.fileSystem ?? this.#fileSystem).open(this.#path(name), 'create')
    try {
      for (let position = 0; position < bytes; ) {
        handle.write(position, ZEROS.subarray(0, Math.min(ZEROS.length, bytes - position)))
        position += ZEROS.length
        if (position % SYNCED_BYTES === 0 || position >= bytes) await syncOrFail(handle)
      }
      return { handle, name }
    } catch (error) {
      await handle.close()
      // The first failure is the one to report; what cannot be removed now is removed at the next start.
      await this.#fileSystem.remove(this.#path(name)).catch(() => undefined)
      throw error
    }
  }
}

const durable = (): void => undefined

/**
 * Makes a file's bytes durable, then calls `then`; null when that is done already. Throws SYNC_FAILED (fatal): after a failed sync the
 * kernel may have dropped what was written.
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
