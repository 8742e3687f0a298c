/**
 * The segments of one state, and the rule for deleting them.
 *
 * A segment is dead if it was closed to appends before a durable checkpoint froze the tables, and that checkpoint refers to none of its
 * bytes. A dead segment is deleted when no older reader pins it. A logical clock orders these events.
 */
import { everyOf, invariant } from '@balsa/util/internal'
import { asDamage, type EngineContext, corrupt, hasCode, stopped } from '../context.js'
import { encodeManifest, type Manifest } from './manifest.js'
import type { Pointer } from './pointer.js'
import { Segment, type SegmentInfo, segmentName, type WriteBuffers } from './segment.js'
import { SpareWriter } from './spare-file.js'

/** Selects the file for an append. Data with different lifetimes goes to different files, so that whole files become garbage together. */
export type Stream = 'nodes' | 'values' | 'moved'
const STREAMS = everyOf<Stream>()(['nodes', 'values', 'moved'])

interface Pin {
  readonly time: number
  /** The highest segment id that the reader may need. It is infinite until the next checkpoint has written the reader's nodes. */
  lastSegment: number
}

/** The target number of segment files. Every file stays open, so a larger store gets larger files instead of more files. */
const FILES_PER_STORE = 32
const MAX_SEGMENT_BYTES = 2 ** 30

export class SegmentSet {
  readonly context: EngineContext
  readonly generation: number
  readonly #spares: SpareWriter
  readonly #all = new Map<number, Segment>()
  /** The dead segments, each with the logical time at which it became dead. */
  readonly #dead = new Map<Segment, number>()
  readonly #active: Record<Stream, Segment | null> = { nodes: null, values: null, moved: null }
  readonly #buffers: WriteBuffers = { free: [], unwrittenBytes: 0 }
  readonly #pins = new Set<Pin>()
  #isDiscarded = false
  #isClosed = false
  #time = 1
  #lastId = 0
  #fullBytes = 0
  #closesInFlight = 0
  #closing: Promise<unknown> = Promise.resolve()

  constructor(context: EngineContext, generation: number, stored: readonly SegmentInfo[]) {
    this.context = context
    this.generation = generation
    this.#spares = new SpareWriter(context, generation)
    for (const info of stored) this.#add(info)
  }

  /** The segments that are not dead. */
  get live(): Segment[] {
    return [...this.#all.values()].filter((segment) => !this.#dead.has(segment))
  }

  get fileBytes(): number {
    let bytes = 0
    for (const segment of this.#all.values()) bytes += segment.fileBytes
    return bytes
  }

  get isGone(): boolean {
    return this.#all.size === 0 && this.#closesInFlight === 0
  }

  /** The size at which a segment is closed to appends. */
  get fullBytes(): number {
    return this.#fullBytes
  }

  /** False while writers should wait for the disk. */
  get hasBufferSpace(): boolean {
    return this.#buffers.unwrittenBytes < 2 * this.context.limits.segmentBytes
  }

  tick(): number {
    return ++this.#time
  }

  get(id: number): Segment {
    if (this.#isClosed) throw stopped()
    const segment = this.#all.get(id)
    if (segment === undefined) throw corrupt(this.context.path(segmentName(this.generation, id)), 'the manifest does not list it')
    return segment
  }

  append(stream: Stream, bytes: Uint8Array): Pointer {
    if (this.#isClosed) throw stopped()
    const segment = this.#active[stream] ?? this.#begin(stream)
    const pointer = { segment: segment.id, offset: segment.length, length: bytes.length, crc: this.context.crc32(bytes) }
    segment.append(bytes)
    if (segment.length >= this.#fullBytes) this.#finish(stream)
    return pointer
  }

  /** Appends two copies in different sectors, and a third to the spare file. The second copy starts `spacing` bytes after the first. */
  appendTwice(stream: Stream, bytes: Uint8Array): Pointer & { readonly spacing: number } {
    if (this.#isClosed) throw stopped()
    const segment = this.#active[stream] ?? this.#begin(stream)
    const offset = segment.length
    segment.append(bytes)
    segment.padToSector()
    const second = this.append(stream, bytes)
    this.#spares.add(segment.id, bytes, second.crc)
    return { ...second, offset, spacing: second.offset - offset }
  }

  /** Reads and verifies the bytes at `pointer`. After a failure it retries once, at the second copy if `spacing` is not 0. */
  read(pointer: Pointer, into: Uint8Array, spacing = 0): void {
    try {
      this.#readVerified(pointer, pointer.offset, into)
    } catch {
      try {
        this.#readVerified(pointer, pointer.offset + spacing, into)
      } catch (cause) {
        // If any file is still readable, this is a bad sector: report corruption, which triggers a repair. Otherwise the device has failed.
        const error = hasCode(cause, 'IO_ERROR') && this.live.some((segment) => segment.responds) ? asDamage(cause) : cause
        if (!this.#isDiscarded) this.context.fail(error)
        throw error
      }
    }
  }

  /** Reads bytes that the caller verifies. Returns false instead of reporting a failure: the caller then uses `read`. */
  tryRead(segment: number, offset: number, into: Uint8Array): boolean {
    try {
      this.get(segment).read(offset, into)
      return true
    } catch {
      return false
    }
  }

  #readVerified({ segment: id, crc }: Pointer, offset: number, into: Uint8Array): void {
    const segment = this.get(id)
    segment.read(offset, into)
    if (this.context.crc32(into) !== crc) throw corrupt(segment.path, `wrong checksum of ${into.length} bytes at offset ${offset}`)
  }

  #add(info: SegmentInfo): Segment {
    const segment = new Segment(this.context, this.#buffers, this.generation, info)
    this.#all.set(info.id, segment)
    this.#lastId = Math.max(this.#lastId, info.id)
    this.#resize()
    return segment
  }

  #resize(): void {
    this.#fullBytes = Math.min(MAX_SEGMENT_BYTES, Math.max(this.context.limits.segmentBytes, this.fileBytes / FILES_PER_STORE))
  }

  #begin(stream: Stream): Segment {
    return this.#activate(stream, this.#add({ id: this.#lastId + 1, holdsNodes: stream === 'nodes', length: 0, crc: 0, liveBytes: 0 }))
  }

  /** Continues the newest unfilled segments, so that short-lived processes leave no small files. Call it before they are opened. */
  resume(): void {
    const unfilled = this.live.filter(({ length }) => length < this.#fullBytes && length % this.context.limits.sectorBytes === 0)
    for (const stream of STREAMS) {
      const segment = unfilled.findLast(({ holdsNodes, finishedAt }) => holdsNodes === (stream === 'nodes') && finishedAt === 0)
      if (segment !== undefined) this.#activate(stream, segment)
    }
  }

  #activate(stream: Stream, segment: Segment): Segment {
    invariant(segment.length % this.context.limits.sectorBytes === 0, 'an append shares no sector with durable bytes')
    segment.finishedAt = Number.POSITIVE_INFINITY
    this.#active[stream] = segment
    return segment
  }

  #finish(stream: Stream): void {
    const segment = this.#active[stream]
    if (segment === null) return
    this.#active[stream] = null
    segment.finishedAt = this.tick()
    void segment.sync()
  }

  /** Closes the active segments of at least `minBytes` to appends, so that they can be reclaimed. Returns whether there were any. */
  finishActive(minBytes = 0): boolean {
    const streams = STREAMS.filter((stream) => (this.#active[stream]?.length ?? -1) >= minBytes)
    for (const stream of streams) this.#finish(stream)
    return streams.length > 0
  }

  /** Syncs the segments that have live bytes, and their directory entries. Returns their descriptions for a manifest. */
  async sync(): Promise<SegmentInfo[]> {
    const used = this.live.filter(({ liveBytes }) => liveBytes !== 0)
    const synced = used.map((segment) => segment.sync())
    const infos = used.map(({ id, holdsNodes, length, crc, liveBytes }) => ({ id, holdsNodes, length, crc, liveBytes }))
    for (const info of infos) invariant(info.liveBytes > 0, 'the live bytes of a segment are not negative', info)
    await Promise.all(synced)
    const { fileSystem, directory } = this.context
    if (used.some(({ isNamed }) => !isNamed)) await fileSystem.syncDirectory(directory)
    for (const segment of used) segment.isNamed = true
    return infos
  }

  /**
   * Writes the buffered branches and a copy of `manifest`, which must be durable, to the spare files. If `manifest` is null, it writes only
   * the branches, and only once they fill a quarter of a segment.
   */
  async writeSpares(manifest: Manifest | null): Promise<void> {
    if (manifest === null && this.#spares.pendingBytes < this.context.limits.segmentBytes / 4) return
    const newest = manifest?.segments.findLast(({ holdsNodes }) => holdsNodes)
    if (manifest !== null && newest !== undefined) this.#spares.add(newest.id, encodeManifest(this.context, manifest, 1))
    await this.#spares.flush((id) => this.#all.has(id))
  }

  /** Keeps every version that exists now readable, until the returned function is called. */
  pin(): () => void {
    const pin = { time: this.tick(), lastSegment: Number.POSITIVE_INFINITY }
    this.#pins.add(pin)
    return () => {
      if (this.#pins.delete(pin)) this.#deleteDead()
    }
  }

  /** Called when the checkpoint that froze the tables at logical `time` is durable. Marks unreferenced segments as dead. */
  checkpointed(time: number): void {
    for (const pin of this.#pins) if (pin.time < time) pin.lastSegment = Math.min(pin.lastSegment, this.#lastId)
    for (const segment of this.live) if (segment.liveBytes === 0 && segment.finishedAt < time) this.#dead.set(segment, this.tick())
    this.#deleteDead()
  }

  /** Deletes all segments, as soon as their readers have finished. */
  discard(): void {
    this.#isDiscarded = true
    for (const segment of this.live) this.#dead.set(segment, this.tick())
    this.#deleteDead()
  }

  #deleteDead(): void {
    for (const [segment, diedAt] of this.#dead) {
      if ([...this.#pins].some(({ time, lastSegment }) => time < diedAt && segment.id <= lastSegment)) continue
      invariant(this.#isDiscarded || segment.liveBytes === 0, 'no checkpoint refers to a segment that is deleted', { path: segment.path })
      this.#closeSegment(segment)
    }
  }

  #closeSegment(segment: Segment): void {
    const remove = this.#dead.delete(segment)
    this.#all.delete(segment.id)
    this.#resize()
    this.#closesInFlight += 1
    // Close segments one at a time: removing a large file occupies a thread that the log's fsync may need.
    this.#closing = this.#closing.then(async () => {
      await segment.close({ remove })
      if (remove && segment.holdsNodes) await this.#spares.remove(segment.id)
      this.#closesInFlight--
    })
  }

  async settled(): Promise<void> {
    await this.#closing
  }

  async close(): Promise<void> {
    this.#isClosed = true
    for (const segment of this.#all.values()) this.#closeSegment(segment)
    await this.#closing
  }
}
