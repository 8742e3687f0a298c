import { closeSync, fdatasync, openSync } from 'node:fs'
import { promisify } from 'node:util'
import { BalsaError, messageOf } from '@balsa/raft'

/**
 * Tells a failed write, which may be repeated, from a failed fsync, which is fatal. LMDB reports both as ENOSPC or EIO.
 *
 * Linux reports a writeback error once to every descriptor that was open at the time. So if LMDB's fsync has failed, an fsync of this
 * second descriptor fails too. A failure that it misses loses no data: the repeated transaction writes all of its pages again.
 */
export class FsyncCheck {
  readonly #path: string
  #descriptor: number | null
  /** Stays rejected, because the kernel reports each error only once. */
  #synced: Promise<void> = Promise.resolve()

  constructor(path: string) {
    this.#path = path
    this.#descriptor = openSync(path, 'r+')
  }

  /** Turns DISK_FULL into IO_ERROR if the file cannot be synced. */
  async classify(error: BalsaError): Promise<BalsaError> {
    const descriptor = this.#descriptor
    if (error.code !== 'DISK_FULL' || descriptor === null) return error
    this.#synced = this.#synced.then(() => promisify(fdatasync)(descriptor))
    try {
      await this.#synced
      return error
    } catch (cause) {
      const hint = 'Check the disk and its free space, then restart the member.'
      return new BalsaError('IO_ERROR', `fsync ${this.#path}: ${messageOf(cause)}`, { cause, hint })
    }
  }

  async close(): Promise<void> {
    const descriptor = this.#descriptor
    this.#descriptor = null
    await this.#synced.catch(() => undefined)
    if (descriptor !== null) closeSync(descriptor)
  }
}
