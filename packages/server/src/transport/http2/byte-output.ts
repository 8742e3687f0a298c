const NO_MEMORY = Buffer.alloc(0)
/** Up to this size, memory comes from Node's buffer pool. */
const POOLED_BYTES = 2048
const FIRST_BYTES = 256
const MAX_FREE_BUFFERS = 4
const MAX_FREE_BYTES = 1024 * 1024
/** Buffers that have been sent. All connections share them, so an idle connection holds no memory, and a busy one allocates none. */
const free: Buffer[] = []

function memoryFor(needed: number, preferred: number): Buffer {
  if (preferred <= POOLED_BYTES) return Buffer.allocUnsafe(preferred)
  const bytes = free.pop()
  return bytes !== undefined && bytes.length >= needed ? bytes : Buffer.allocUnsafeSlow(preferred)
}

/** A growing buffer for the frames that a connection sends in one event-loop iteration. */
export class ByteOutput {
  /** The content, valid from 0 to `length`. The buffer is replaced when it grows. */
  bytes: Buffer = NO_MEMORY
  length = 0

  reserve(count: number): void {
    const needed = this.length + count
    if (needed > this.bytes.length) this.#grow(needed)
  }

  byte(value: number): void {
    if (this.length === this.bytes.length) this.#grow(this.length + 1)
    this.bytes[this.length++] = value
  }

  append(source: Uint8Array, start = 0, end = source.length): void {
    const count = end - start
    this.reserve(count)
    copyBytes(source, start, end, this.bytes, this.length)
    this.length += count
  }

  latin1(text: string): void {
    this.reserve(text.length)
    this.length += this.bytes.write(text, this.length, 'latin1')
  }

  /** Returns the content as a view. */
  view(): Buffer {
    return this.bytes.subarray(0, this.length)
  }

  /** Empties the buffer and gives up its memory. Views stay valid until the caller passes that memory to `recycle`. */
  detach(): Buffer {
    const { bytes } = this
    this.length = 0
    this.bytes = NO_MEMORY
    return bytes
  }

  #grow(needed: number): void {
    const grown = memoryFor(needed, Math.max(needed, FIRST_BYTES, this.bytes.length * 2))
    if (this.length > 0) this.bytes.copy(grown, 0, 0, this.length)
    this.bytes = grown
  }
}

/** Offers memory from `detach` for reuse. No view of it may be in use. */
export function recycle(memory: Buffer): void {
  if (memory.length > POOLED_BYTES && memory.length <= MAX_FREE_BYTES && free.length < MAX_FREE_BUFFERS) free.push(memory)
}

/** Up to this size, a loop is faster than a call to `set`. */
const SMALL_BYTES = 32

export function copyBytes(source: Uint8Array, start: number, end: number, target: Uint8Array, at: number): void {
  if (end - start > SMALL_BYTES) {
    target.set(start === 0 && end === source.length ? source : source.subarray(start, end), at)
    return
  }
  for (let from = start, to = at; from < end; from++, to++) target[to] = source[from] as number
}

/** Copies bytes, even from a Buffer, whose own `slice` returns a view. */
export const copyOf = (bytes: Uint8Array, start = 0, end = bytes.length): Uint8Array => Uint8Array.prototype.slice.call(bytes, start, end)
