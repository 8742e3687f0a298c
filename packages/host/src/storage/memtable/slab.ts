import { copyOf } from '../copy-of.js'
import { trimPool, hold, isPooled, acquire, release } from '../flush/buffer-pool.js'

const FIRST_CHUNK_BYTES = 64 * 1024
const CHUNK_BYTES = 1024 * 1024
/** A larger value is kept as it is, unless it is in scratch memory. */
export const LARGE_VALUE_BYTES = 1024
const SCRATCH_BYTES = 16 * 1024

const scratchMemory = new ArrayBuffer(SCRATCH_BYTES)
/** Views of it, by length. */
const scratches = new Array<Uint8Array | undefined>(SCRATCH_BYTES + 1).fill(undefined)

/** Shared memory for a value that is added before the next call. Copying it is cheaper than a buffer for each value. */
export const scratch = (bytes: number): Uint8Array | undefined =>
  bytes > SCRATCH_BYTES ? undefined : (scratches[bytes] ??= new Uint8Array(scratchMemory, 0, bytes))

const isCopied = (value: Uint8Array): boolean => value.length <= LARGE_VALUE_BYTES || value.buffer === scratchMemory

/** Places are numbers: of a chunk and where in it, or below zero. */
const CHUNK_PLACES: number = CHUNK_BYTES
const FIRST_LARGE = -3

/** In place of a value: the key is gone. */
export const REMOVED = -1
/** In place of a value: no key is left behind the marker of this key, so the marker goes. */
export const NO_MARKER = -2

const NO_CHUNK: Uint8Array = new Uint8Array(0)

/** A moment of a slab. */
export interface SlabMark {
  readonly small: number
  readonly large: number
}

const LENGTH_BYTES = 2
const NOTE_BYTES = 4
const HEAD_BYTES = LENGTH_BYTES + NOTE_BYTES

/**
 * Values one behind the other in large buffers, each with its length before it, and a number of its owner: an object for each would cost
 * more than the value, above all when the garbage collector goes through tens of thousands of them again and again. Nothing is freed but
 * the whole.
 */
export class Slab {
  readonly #chunks: Uint8Array[] = []
  #newest: Uint8Array = NO_CHUNK
  #used = 0
  readonly #large: Uint8Array[] = []
  readonly #largeNotes: number[] = []
  /** What is used again: the chunks, and the memory of some large values. */
  readonly #pooled = new Set<ArrayBufferLike>()
  /** Large values before it are looked at by somebody else. */
  #kept = 0
  #isKept = false

  /** Copies the value, unless it is large. Answers its place. `note`: a number of 32 bits to find there. */
  add(value: Uint8Array, note = 0): number {
    const { length } = value
    if (!isCopied(value)) {
      this.#hold(value)
      this.#largeNotes.push(note)
      return FIRST_LARGE + 1 - this.#large.push(value)
    }
    if (this.#used + HEAD_BYTES + length > this.#newest.length) this.#grow()
    const chunk = this.#newest
    const at = this.#used
    chunk[at] = length & 0xff
    chunk[at + 1] = length >>> 8
    chunk[at + 2] = note & 0xff
    chunk[at + 3] = (note >>> 8) & 0xff
    chunk[at + 4] = (note >>> 16) & 0xff
    chunk[at + 5] = note >>> 24
    chunk.set(value, at + HEAD_BYTES)
    this.#used = at + HEAD_BYTES + length
    return (this.#chunks.length - 1) * CHUNK_PLACES + at
  }

  /** What was added with the value there, which is one. */
  noteAt(place: number): number {
    if (place <= FIRST_LARGE) return this.#largeNotes[FIRST_LARGE - place] as number
    const at = place % CHUNK_PLACES
    const chunk = this.#chunks[(place - at) / CHUNK_PLACES] as Uint8Array
    const low = (chunk[at + 2] as number) | ((chunk[at + 3] as number) << 8) | ((chunk[at + 4] as number) << 16)
    return (low | ((chunk[at + 5] as number) << 24)) >>> 0
  }

  /** Up to where it is filled, for `isSince`. */
  get mark(): SlabMark {
    return { small: (this.#chunks.length - 1) * CHUNK_PLACES + this.#used, large: this.#large.length }
  }

  /** Whether a value is there, and was added after the mark. */
  isSince({ small, large }: SlabMark, place: number): boolean {
    return place >= 0 ? place >= small : place <= FIRST_LARGE - large
  }

  /** What is at present places stays there. */
  keep(): void {
    this.#kept = this.#large.length
    this.#isKept = true
  }

  /** Nobody asks for a place any more, unless what is there was to be kept: the next slab has the memory. */
  giveBack(): void {
    if (this.#isKept) return
    this.#chunks.length = 0
    this.#newest = NO_CHUNK
    this.#used = 0
    // In the place of what is left: more than was needed this time is not kept.
    trimPool()
    release(this.#pooled)
    this.#pooled.clear()
  }

  /** As `add`, when the owner asks no more for what is at the place `old`. */
  replace(old: number, value: Uint8Array, note = 0): number {
    if (old > FIRST_LARGE - this.#kept || isCopied(value)) return this.add(value, note)
    this.#hold(value)
    this.#large[FIRST_LARGE - old] = value
    this.#largeNotes[FIRST_LARGE - old] = note
    return old
  }

  /** Undefined = the key is gone. Whoever has it may keep it. */
  read(place: number): Uint8Array | undefined {
    const value = this.view(place)
    return value !== undefined && isPooled(value) ? copyOf(value) : value
  }

  /** As `read`, only good until the slab is given back. */
  view(place: number): Uint8Array | undefined {
    if (place <= FIRST_LARGE) return this.#large[FIRST_LARGE - place]
    if (place < 0) return undefined
    const at = place % CHUNK_PLACES
    const chunk = this.#chunks[(place - at) / CHUNK_PLACES] as Uint8Array
    const begin = at + HEAD_BYTES
    return chunk.subarray(begin, begin + ((chunk[at] as number) | ((chunk[at + 1] as number) << 8)))
  }

  /** Bytes of the value there; 0 when the key is gone. */
  lengthAt(place: number): number {
    if (place <= FIRST_LARGE) return (this.#large[FIRST_LARGE - place] as Uint8Array).length
    if (place < 0) return 0
    const at = place % CHUNK_PLACES
    const chunk = this.#chunks[(place - at) / CHUNK_PLACES] as Uint8Array
    return (chunk[at] as number) | ((chunk[at + 1] as number) << 8)
  }

  #hold(value: Uint8Array): void {
    if (!isPooled(value) || this.#pooled.has(value.buffer)) return
    hold(value.buffer)
    this.#pooled.add(value.buffer)
  }

  #grow(): void {
    // Small at first, so that a few changes do not take a lot of memory.
    this.#newest = acquire(Math.min(CHUNK_BYTES, Math.max(FIRST_CHUNK_BYTES, 2 * this.#newest.length)))
    this.#pooled.add(this.#newest.buffer)
    this.#chunks.push(this.#newest)
    this.#used = 0
  }
}
