import type { FileHandle } from '@balsa/raft'
import { invariant } from '@balsa/util/internal'
import { type EngineContext, corrupt, hasCode } from '../context.js'
import { copy } from './pointer.js'

/** What a manifest records about a segment. */
export interface SegmentInfo {
  readonly id: number
  readonly holdsNodes: boolean
  readonly length: number
  /** The checksum of the first `length` bytes, so that the scrub and a state transfer can read sequentially. */
  readonly crc: number
  /** Bytes that the checkpoint refers to. */
  readonly liveBytes: number
}

/** Appended bytes that are not in the file yet. */
interface Chunk {
  readonly offset: number
  readonly memory: Uint8Array
  length: number
}

/** The pool of chunk buffers and the count of unwritten bytes, which all segments of one state share. */
export interface WriteBuffers {
  readonly free: Uint8Array[]
  unwrittenBytes: number
}

const MAX_FREE_CHUNKS = 32
const CHUNKS_PER_SLICE = 8

export const segmentName = (generation: number, id: number): string => `${generation}-${id}.seg`

/** One append-only file. Appends and reads are synchronous: bytes stay in memory until a background write has put them into the file. */
export class Segment implements SegmentInfo {
  readonly id: number
  readonly holdsNodes: boolean
  readonly path: string
  length: number
  /** The file's running checksum. It covers all appended bytes only after `sync`. */
  crc: number
  /** The bytes that the newest checkpoint refers to. */
  liveBytes: number
  /** The logical time (see SegmentSet) at which the segment was closed to appends. Infinite while it is active. */
  finishedAt = 0
  /** Whether its directory entry is durable. */
  isNamed: boolean
  readonly #context: EngineContext
  readonly #buffers: WriteBuffers
  readonly #sealed: Chunk[] = []
  #tail: Chunk | null = null
  #handle: FileHandle | null = null
  /** The file size at opening. It can exceed `length` after a crash. */
  #sizeAtOpen = 0
  #writtenLength: number
  #syncedLength: number
  /** The queue that runs file calls one at a time. After a failure it stays rejected. */
  #calls: Promise<void> = Promise.resolve()
  #isClosed = false

  constructor(context: EngineContext, buffers: WriteBuffers, generation: number, info: SegmentInfo) {
    this.#context = context
    this.#buffers = buffers
    this.path = context.path(segmentName(generation, info.id))
    this.id = info.id
    this.holdsNodes = info.holdsNodes
    this.length = info.length
    this.crc = info.crc
    this.liveBytes = info.liveBytes
    this.#writtenLength = info.length
    this.#syncedLength = info.length
    this.isNamed = info.length > 0
  }

  get #isAppendable(): boolean {
    return this.finishedAt === Number.POSITIVE_INFINITY
  }

  get fileBytes(): number {
    return Math.max(this.length, this.#sizeAtOpen)
  }

  /** @throws CORRUPT if the file is missing or too short. The remaining bytes of a short file can still be read. */
  async open(): Promise<void> {
    const { fileSystem, retry } = this.#context
    if (!(await fileSystem.exists(this.path))) throw corrupt(this.path, 'it is missing')
    this.#handle = await retry(() => fileSystem.open(this.path, this.#isAppendable ? 'readwrite' : 'read'))
    const size = await this.#handle.size()
    if (size < this.length) throw corrupt(this.path, `it has ${size} of ${this.length} bytes`)
    this.#sizeAtOpen = size
  }

  append(bytes: Uint8Array): void {
    invariant(this.#isAppendable, 'only an active segment is appended to')
    for (let at = 0; at < bytes.length;) {
      this.#tail ??= { offset: this.length, memory: this.#buffers.free.pop() ?? new Uint8Array(this.#context.limits.chunkBytes), length: 0 }
      const tail = this.#tail
      const count = Math.min(bytes.length - at, tail.memory.length - tail.length)
      copy(bytes, at, tail.memory, tail.length, count)
      at += count
      tail.length += count
      this.length += count
      if (tail.length === tail.memory.length) this.#seal()
    }
    // Sync early, because many dirty pages in the OS cache would delay the log's next fsync.
    if (this.length - this.#syncedLength >= this.#context.limits.segmentBytes) this.#startSync()
  }

  padToSector(): void {
    const { sectorBytes } = this.#context.limits
    if (this.length % sectorBytes !== 0) this.append(new Uint8Array(sectorBytes - (this.length % sectorBytes)))
  }

  /** Resolves when all appended bytes are durable. `length` and `crc` are up to date at once, before the promise resolves. */
  sync(): Promise<void> {
    if (this.#isAppendable) this.padToSector()
    if (this.length > this.#syncedLength) this.#startSync()
    return this.#calls
  }

  #startSync(): void {
    this.#seal()
    this.#syncedLength = this.length
    this.#enqueue(async () => (await this.#handle?.datasync()) ?? undefined)
  }

  #seal(): void {
    const tail = this.#tail
    if (tail === null) return
    this.#tail = null
    this.crc = this.#context.crc32(tail.memory.subarray(0, tail.length), this.crc)
    this.#sealed.push(tail)
    this.#buffers.unwrittenBytes += tail.length
    this.#enqueue(() => this.#writeSealed())
  }

  #enqueue(call: () => Promise<void>): void {
    this.#calls = this.#calls.then(() => (this.#isClosed ? undefined : call()))
    this.#calls.catch(this.#context.fail)
  }

  async #writeSealed(): Promise<void> {
    if (this.#sealed.length === 0) return
    const { fileSystem, retry } = this.#context
    this.#handle ??= await retry(() => fileSystem.open(this.path, 'create'))
    const handle = this.#handle
    const chunks = this.#sealed.slice(0, CHUNKS_PER_SLICE)
    invariant(chunks[0]?.offset === this.#writtenLength, 'a segment is written at its end', { path: this.path })
    for (const { offset, memory, length } of chunks) await retry(() => handle.write(offset, memory.subarray(0, length)))
    // Wait for the writes, which the file system may have queued until it has free space. This call also ends the time slice.
    await handle.size()
    this.#release(chunks.length)
  }

  #release(count: number): void {
    for (const { memory, length } of this.#sealed.splice(0, count)) {
      this.#writtenLength += length
      this.#buffers.unwrittenBytes -= length
      if (this.#buffers.free.length < MAX_FREE_CHUNKS) this.#buffers.free.push(memory)
    }
    this.#context.notify()
  }

  /** Fills `into`. The caller verifies the bytes. */
  read(offset: number, into: Uint8Array): void {
    const end = offset + into.length
    if (end > this.length) throw corrupt(this.path, `it ends before offset ${end}`)
    if (end <= this.#writtenLength) return this.#readFile(offset, into)
    if (offset < this.#writtenLength) this.#readFile(offset, into.subarray(0, this.#writtenLength - offset))
    for (const chunk of this.#sealed) copyOverlap(chunk, offset, into)
    if (this.#tail !== null) copyOverlap(this.#tail, offset, into)
  }

  #readFile(offset: number, into: Uint8Array): void {
    const handle = this.#handle
    if (handle === null) throw corrupt(this.path, 'it is missing')
    invariant(handle.readSync !== undefined, 'the file system of the storage engine reads synchronously')
    if (handle.readSync(offset, into) < into.length) throw corrupt(this.path, `it ends before offset ${offset + into.length}`)
  }

  /** Whether the disk can still read the file's first or last byte. This distinguishes a bad sector from a failed device. */
  get responds(): boolean {
    return [0, this.#writtenLength - 1].some((offset) => {
      try {
        return offset >= 0 && this.#handle?.readSync?.(offset, new Uint8Array(1)) === 1
      } catch {
        return false
      }
    })
  }

  /** Reads synced bytes without blocking; fewer if the file was truncated. The caller verifies them. */
  async readDurable(offset: number, length: number, memory?: Uint8Array): Promise<Uint8Array> {
    return this.#handle?.read(offset, length, memory) ?? new Uint8Array(0)
  }

  /** Drops unwritten bytes and closes the file. Never rejects: if the removal fails, the next startup removes the file. */
  async close({ remove }: { readonly remove: boolean }): Promise<void> {
    this.#isClosed = true
    await this.#calls.catch(() => undefined)
    this.#release(this.#sealed.length)
    const handle = this.#handle
    this.#handle = null
    try {
      await handle?.close()
      if (remove && handle !== null) await this.#context.fileSystem.remove(this.path)
    } catch (error) {
      if (!hasCode(error, 'IO_ERROR', 'DISK_FULL')) this.#context.fail(error)
    }
  }
}

function copyOverlap(chunk: Chunk, offset: number, into: Uint8Array): void {
  const from = Math.max(offset, chunk.offset)
  const to = Math.min(offset + into.length, chunk.offset + chunk.length)
  if (from < to) copy(chunk.memory, from - chunk.offset, into, from - offset, to - from)
}
