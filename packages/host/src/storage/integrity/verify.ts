import { closeSync, constants, openSync } from 'node:fs'
import { BalsaError } from '@balsa/raft'
import { fileError } from '../../fs/node-file-system.js'
import { damageIn } from '../lmdb/lmdb-errors.js'
import { bringIn } from '../lmdb/single-pages.js'
import { Slice } from '../slice.js'
import { FileCheck, type FileContents } from './file-check.js'
import { type Pin, RawFile } from './raw-file.js'

/** The result of a successful verification of a data file. */
export interface Verification extends FileContents {
  readonly ms: number
}

export interface VerifyOptions {
  /** Called every few milliseconds. Throwing from it cancels the verification. */
  readonly onProgress?: ((bytes: number, totalBytes: number) => void) | undefined
}

/**
 * Verifies a data file in time slices, without LMDB. With `live`, the file may be written meanwhile; the
 * caller then holds a read transaction, which keeps the pages of that and all later transactions from being reused.
 * @throws CORRUPT, NEWER_VERSION or IO_ERROR.
 */
export async function verifyFile(path: string, { onProgress, live }: VerifyOptions & { live?: Pin } = {}): Promise<Verification> {
  const startMs = performance.now()
  let descriptor: number | undefined
  try {
    descriptor = openSync(path, constants.O_RDONLY | constants.O_NOFOLLOW)
    const file = new RawFile(path, descriptor, live)
    if (live === undefined) {
      file.checkOlderMeta()
      // Large reads fill a cold page cache much faster than the walk would. An unreadable sector matters only if the walk needs it.
      await bringIn(path, () => true).catch(() => undefined)
    }
    const check = new FileCheck(file)
    const [steps, slice] = [check.run(), new Slice()]
    for (let step = steps.next(); ; step = steps.next()) {
      if (step.done === true) return { ...step.value, ms: performance.now() - startMs }
      if (!slice.isOver) continue
      await slice.next()
      onProgress?.(Math.min(file.bytesRead, check.totalBytes), check.totalBytes)
    }
  } catch (error) {
    if (error instanceof RangeError && /bounds|out of range/i.test(error.message)) throw damageIn(path, 'a record extends beyond its page')
    throw error instanceof BalsaError ? error : fileError('verify', path, error)
  } finally {
    if (descriptor !== undefined) closeSync(descriptor)
  }
}
