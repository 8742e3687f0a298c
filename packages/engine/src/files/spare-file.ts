/**
 * Each segment of tree nodes has a spare file, `G-N.spare`, which is deleted with it. The file holds another copy of the segment's
 * branches, and the manifests that were written while the segment was the newest. Only repair and salvage need it, so it may be missing
 * or incomplete: a received state has no spare files, and releases up to 0.3.0 wrote none.
 *
 *     record   u32 length | u32 CRC-32 | a branch, or a manifest without padding | u32 length
 *
 * A manifest is appended only once it is durable as `MANIFEST`, so a newer manifest in a spare file proves that `MANIFEST` is stale.
 */
import type { FileHandle } from '@balsa/raft'
import { ByteWriter, invariant } from '@balsa/util/internal'
import { type EngineContext, hasCode } from '../context.js'
import { decodeManifest, type Manifest } from './manifest.js'
import { u32At } from './pointer.js'

const HEADER_BYTES = 8
const TRAILER_BYTES = 4

export const spareName = (generation: number, id: number): string => `${generation}-${id}.spare`
export const isSpareName = (name: string): boolean => /^\d+-\d+\.spare$/.test(name)

export interface SpareRecord {
  readonly bytes: Uint8Array
  readonly crc: number
  /** The offset after the record. */
  readonly end: number
}

/** Yields the intact records of a spare file, and skips corrupt bytes. */
export function* recordsIn({ crc32 }: EngineContext, file: Uint8Array): Generator<SpareRecord, void> {
  for (let at = 0; at + HEADER_BYTES + TRAILER_BYTES < file.length;) {
    const [length, crc] = [u32At(file, at), u32At(file, at + 4)]
    const end = at + HEADER_BYTES + length + TRAILER_BYTES
    const isFramed = length > 0 && end <= file.length && u32At(file, end - TRAILER_BYTES) === length
    const bytes = isFramed ? file.subarray(at + HEADER_BYTES, end - TRAILER_BYTES) : null
    const isIntact = bytes !== null && crc32(bytes) === crc
    if (isIntact) yield { bytes, crc, end }
    at = isIntact ? end : at + 1
  }
}

/** Calls `use` with the opened file. Returns null if the file is missing or unreadable. */
async function reading<Result>(context: EngineContext, name: string, use: (handle: FileHandle) => Promise<Result>): Promise<Result | null> {
  try {
    const handle = await context.fileSystem.open(context.path(name), 'read')
    try {
      return await use(handle)
    } finally {
      await handle.close()
    }
  } catch (error) {
    if (hasCode(error, 'IO_ERROR')) return null
    throw error
  }
}

async function append(context: EngineContext, name: string, bytes: Uint8Array): Promise<void> {
  const { fileSystem, retry, directory } = context
  const path = context.path(name)
  const isNew = !(await fileSystem.exists(path))
  const handle = await retry(() => fileSystem.open(path, isNew ? 'create' : 'readwrite'))
  try {
    const size = await handle.size()
    await retry(() => handle.write(size, bytes))
    await handle.datasync()
  } finally {
    await handle.close()
  }
  if (isNew) await fileSystem.syncDirectory(directory)
}

export const readSpare = async (context: EngineContext, name: string): Promise<Uint8Array> =>
  (await reading(context, name, async (handle) => handle.read(0, await handle.size()))) ?? new Uint8Array(0)

/** Returns the manifest in the last record of a spare file, or null if that record is not a manifest. */
export const lastManifestIn = (context: EngineContext, name: string): Promise<Manifest | null> =>
  reading(context, name, async (handle) => {
    const end = (await handle.size()) - TRAILER_BYTES
    const length = end < HEADER_BYTES ? Number.POSITIVE_INFINITY : u32At(await handle.read(end, TRAILER_BYTES), 0)
    return length > end ? null : decodeManifest(context, await handle.read(end - length, length))
  })

/** Buffers the records for one generation's spare files. */
export class SpareWriter {
  pendingBytes = 0
  readonly #context: EngineContext
  readonly #generation: number
  #pending = new Map<number, ByteWriter>()
  #isFlushing = false

  constructor(context: EngineContext, generation: number) {
    this.#context = context
    this.#generation = generation
  }

  add(segment: number, bytes: Uint8Array, crc: number = this.#context.crc32(bytes)): void {
    const writer = this.#pending.getOrInsertComputed(segment, () => new ByteWriter())
    writer.u32(bytes.length)
    writer.u32(crc)
    writer.raw(bytes)
    writer.u32(bytes.length)
    this.pendingBytes += bytes.length
  }

  /** Appends the buffered records to their files. */
  async flush(isLive: (segment: number) => boolean): Promise<void> {
    invariant(!this.#isFlushing, 'spare files are appended to one call at a time')
    const pending = this.#pending
    this.#pending = new Map()
    this.pendingBytes = 0
    this.#isFlushing = true
    try {
      for (const [segment, writer] of pending)
        if (isLive(segment)) await append(this.#context, spareName(this.#generation, segment), writer.view())
    } finally {
      this.#isFlushing = false
    }
  }

  /** Never rejects: if the removal fails, the next startup removes the file. */
  async remove(segment: number): Promise<void> {
    await this.#context.fileSystem.remove(this.#context.path(spareName(this.#generation, segment))).catch(() => undefined)
  }
}
