/**
 * A state transfer sends the files of one checkpoint. Sender and receiver both verify each segment against the manifest's checksum.
 *
 *     "BALSASEG" | u32 manifest length | manifest | the segments, in the manifest's order
 */
import { bytesEqual } from '@balsa/machine/internal'
import type { BalsaError, FileHandle, IncomingState, SharedState } from '@balsa/raft'
import { ByteWriter, invariant } from '@balsa/util/internal'
import { type EngineContext, corrupt, hasCode } from './context.js'
import { stagedName } from './files/directory.js'
import { decodeManifest, encodeManifest, MAGIC, MAX_MANIFEST_BYTES, type Manifest, writeManifest } from './files/manifest.js'
import { setU32, u32At } from './files/pointer.js'
import { type SegmentInfo, segmentName } from './files/segment.js'
import type { State } from './state.js'

const PREFIX_BYTES = MAGIC.length + 4
/** The most buffers kept for later reads. A sender has about as many chunks in flight. */
const MAX_FREE_BUFFERS = 16

/** Whether a transfer that starts with these bytes, at least 8 of them, comes from this engine. */
const isEngineTransfer = (start: Uint8Array): boolean => bytesEqual(start.subarray(0, MAGIC.length), MAGIC)

/** A segment in transfer. `crc` is the checksum of its first `checked` bytes. */
interface Passing {
  readonly info: SegmentInfo
  checked: number
  crc: number
}

/** Serves the newest checkpoint as a byte stream, and keeps its files from being deleted until `close`. */
export class OutgoingFiles implements SharedState {
  readonly index: number
  readonly sizeBytes: number
  readonly #state: State
  readonly #head: Uint8Array
  readonly #files: readonly Passing[]
  readonly #unpin: () => void
  readonly #onDamage: (error: BalsaError) => never
  readonly #free: Uint8Array[] = []
  #reads: Promise<unknown> = Promise.resolve()

  /** `onDamage` is called for a file that is corrupt or unreadable, and throws the read's error. */
  constructor(state: State, onDamage: (error: BalsaError) => never) {
    this.#onDamage = onDamage
    const manifest = encodeManifest(state.context, state.manifest)
    this.#head = new Uint8Array(PREFIX_BYTES + manifest.length)
    this.#head.set(MAGIC)
    setU32(this.#head, MAGIC.length, manifest.length)
    this.#head.set(manifest, PREFIX_BYTES)
    this.#state = state
    this.#files = state.manifest.segments.map((info) => ({ info, checked: 0, crc: 0 }))
    this.#unpin = state.segments.pin()
    this.index = state.manifest.appliedIndex
    this.sizeBytes = this.#files.reduce((sum, { info }) => sum + info.length, this.#head.length)
  }

  /** Reads run one at a time, because the checksum needs the bytes in order. */
  read(offset: number, length: number): Promise<Uint8Array> {
    const read = this.#reads
      .then(() => this.#read(offset, length))
      .catch((error: unknown) => {
        if (hasCode(error, 'CORRUPT', 'IO_ERROR')) this.#onDamage(error)
        throw error
      })
    this.#reads = read.catch(() => undefined)
    return read
  }

  giveBack(data: Uint8Array): void {
    if (this.#free.length < MAX_FREE_BUFFERS) this.#free.push(data)
  }

  async #read(offset: number, length: number): Promise<Uint8Array> {
    const free = this.#free.pop()
    const data = free?.length === length ? free : new Uint8Array(length)
    data.set(this.#head.subarray(offset, offset + length))
    let start = this.#head.length
    for (const file of this.#files) {
      const [from, to] = [Math.max(offset, start), Math.min(offset + length, start + file.info.length)]
      if (from < to) await this.#readFile(file, from - start, data.subarray(from - offset, to - offset))
      start += file.info.length
    }
    return data
  }

  async #readFile(file: Passing, offset: number, into: Uint8Array): Promise<void> {
    const { context, segments } = this.#state
    const segment = segments.get(file.info.id)
    const bytes = await segment.readDurable(offset, into.length, into)
    if (bytes !== into) into.set(bytes)
    // Reset the checksum at offset 0, because the receiver restarts the transfer after a mismatch.
    if (offset === 0) [file.checked, file.crc] = [0, 0]
    if (offset > file.checked || offset + into.length <= file.checked) return
    file.crc = context.crc32(into.subarray(file.checked - offset), file.crc)
    file.checked = offset + into.length
    if (file.checked === file.info.length && file.crc !== file.info.crc) throw corrupt(segment.path, 'wrong checksum')
  }

  close(): void {
    void this.#reads.then(this.#unpin)
  }
}

/** Stores a transfer as the files of a new generation. Invalid bytes make `finish` return false. */
export class IncomingFiles implements IncomingState {
  readonly #context: EngineContext
  readonly #generation: number
  readonly #appliedIndex: number
  readonly #onStaged: (manifest: Manifest) => void
  readonly #head = new ByteWriter()
  readonly #paths: string[] = []
  #manifest: Manifest | null = null
  #file: (Passing & { readonly handle: FileHandle }) | null = null
  #unsyncedBytes = 0
  /** The latest fsync, which runs while the next bytes arrive. After a failure it stays rejected. */
  #syncing: Promise<void> = Promise.resolve()
  #status: 'receiving' | 'invalid' | 'staged' = 'receiving'
  #calls: Promise<unknown> = Promise.resolve()

  constructor(context: EngineContext, generation: number, appliedIndex: number, onStaged: (manifest: Manifest) => void) {
    this.#context = context
    this.#generation = generation
    this.#appliedIndex = appliedIndex
    this.#onStaged = onStaged
  }

  #inOrder<Result>(call: () => Promise<Result>): Promise<Result> {
    const done = this.#calls.then(call)
    this.#calls = done.catch(() => this.#invalidate())
    return done
  }

  #invalidate(): void {
    if (this.#status === 'receiving') this.#status = 'invalid'
  }

  write(data: Uint8Array): Promise<void> {
    return this.#inOrder(async () => {
      for (let rest = data; rest.length > 0 && this.#status === 'receiving';)
        rest = this.#manifest === null ? this.#takeHead(rest) : await this.#takeSegment(this.#manifest, rest)
    })
  }

  /** Consumes the header and the manifest. Returns the remaining bytes. */
  #takeHead(data: Uint8Array): Uint8Array {
    this.#head.raw(data)
    const head = this.#head.view()
    const end = PREFIX_BYTES + u32At(head, MAGIC.length)
    if (head.length >= PREFIX_BYTES && (!isEngineTransfer(head) || end > MAX_MANIFEST_BYTES)) this.#invalidate()
    else if (head.length >= end) {
      this.#manifest = decodeManifest(this.#context, head.subarray(PREFIX_BYTES, end))
      if (this.#manifest?.appliedIndex !== this.#appliedIndex) this.#invalidate()
    }
    return head.subarray(end)
  }

  /** Writes bytes to the current segment. Returns the bytes that belong to later segments. */
  async #takeSegment({ segments }: Manifest, data: Uint8Array): Promise<Uint8Array> {
    const { fileSystem, retry, crc32, limits } = this.#context
    if (this.#file === null) {
      const info = segments[this.#paths.length]
      if (info === undefined) {
        this.#invalidate()
        return data
      }
      const path = this.#context.path(segmentName(this.#generation, info.id))
      this.#file = { info, checked: 0, crc: 0, handle: await retry(() => fileSystem.open(path, 'create')) }
      this.#paths.push(path)
    }
    const file = this.#file
    const bytes = data.subarray(0, file.info.length - file.checked)
    await retry(() => file.handle.write(file.checked, bytes))
    file.crc = crc32(bytes, file.crc)
    file.checked += bytes.length
    this.#unsyncedBytes += bytes.length
    const isComplete = file.checked === file.info.length
    if (isComplete && file.crc !== file.info.crc) this.#invalidate()
    if (isComplete || this.#unsyncedBytes >= limits.segmentBytes) {
      // One fsync at a time, so that a slow disk slows the sender, and few dirty pages delay the log's fsync.
      await this.#syncing
      this.#unsyncedBytes = 0
      if (isComplete) this.#file = null
      this.#syncing = sync(file.handle, { close: isComplete })
      this.#syncing.catch(() => undefined)
    }
    return data.subarray(bytes.length)
  }

  finish(): Promise<boolean> {
    return this.#inOrder(async () => {
      if (this.#status === 'staged') return true
      if (this.#status === 'invalid' || this.#file !== null || this.#manifest?.segments.length !== this.#paths.length) {
        await this.#discard()
        return false
      }
      const manifest = { ...this.#manifest, generation: this.#generation }
      await this.#syncing
      await this.#context.fileSystem.syncDirectory(this.#context.directory)
      // Keep `abort` from deleting the files: from here on a manifest may refer to them, even if writing it fails.
      this.#paths.length = 0
      invariant(this.#unsyncedBytes === 0, 'the received segments are durable before a manifest lists them')
      await writeManifest(this.#context, stagedName(this.#generation), manifest)
      this.#status = 'staged'
      this.#onStaged(manifest)
      return true
    })
  }

  abort(): Promise<void> {
    return this.#inOrder(() => this.#discard())
  }

  async #discard(): Promise<void> {
    this.#invalidate()
    await this.#syncing.catch(() => undefined)
    const file = this.#file
    this.#file = null
    await file?.handle.close()
    for (const path of this.#paths.splice(0)) await this.#context.fileSystem.remove(path)
  }
}

async function sync(handle: FileHandle, { close }: { readonly close: boolean }): Promise<void> {
  try {
    await handle.datasync()
  } finally {
    if (close) await handle.close()
  }
}
