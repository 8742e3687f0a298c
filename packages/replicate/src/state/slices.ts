/** Encodes and decodes a large state in slices, with the event loop running in between. */
import { createHash } from 'node:crypto'
import { Decoder, Encoder } from '@balsa/node/internal'

/** Resolves in a later iteration of the event loop. */
export type Pause = () => Promise<void>
export type Chunks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>

const SLICE_BYTES = 64 * 1024
/** The slice size for decoding. It is smaller than for encoding, because decoding allocates and so also causes garbage collection. */
const DECODE_SLICE_BYTES = 16 * 1024

/** Encodes point-in-time copies of a state that keeps changing. Each object is shallow-copied before its first change (copy-on-write). */
export class Captures {
  /** The active encoders. They are held weakly, because a consumer may drop its stream without finishing it. */
  readonly #encoders = new Set<WeakRef<Encoder>>()
  readonly #pause: Pause

  constructor(pause: Pause) {
    this.#pause = pause
  }

  readonly beforeChange = (object: object): void => {
    for (const reference of this.#encoders) {
      const encoder = reference.deref()
      if (encoder === undefined) this.#encoders.delete(reference)
      else encoder.preserve(object)
    }
  }

  /** Returns a stream that encodes `value` as it is now, preceded by `header` if given. */
  encode(value: object, header?: Uint8Array): AsyncIterable<Uint8Array> {
    const encoder = new Encoder(value, {})
    const reference = new WeakRef(encoder)
    this.#encoders.add(reference)
    return this.#chunks(encoder, reference, header)
  }

  async *#chunks(encoder: Encoder, reference: WeakRef<Encoder>, header?: Uint8Array): AsyncGenerator<Uint8Array> {
    try {
      if (header !== undefined) yield header
      for (;;) {
        const chunk = encoder.next(SLICE_BYTES)
        // Split the chunk, because one long string or Uint8Array can make it much larger than a slice.
        yield* split(chunk, 4 * SLICE_BYTES)
        if (encoder.isDone) return
        await this.#pause()
      }
    } finally {
      this.#encoders.delete(reference)
    }
  }
}

export function* split(bytes: Uint8Array, maxBytes: number): Generator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += maxBytes) yield bytes.subarray(at, at + maxBytes)
}

export async function collect(chunks: Chunks): Promise<Uint8Array[]> {
  const parts: Uint8Array[] = []
  for await (const chunk of chunks) parts.push(new Uint8Array(chunk))
  return parts
}

/** Decodes a value from `parts`, pausing between slices. Returns undefined if there are no bytes. */
export async function decodeInSlices(parts: readonly Uint8Array[], pause: Pause): Promise<unknown> {
  const bytes = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0))
  if (bytes.length === 0) return undefined
  let offset = 0
  for (const part of parts) {
    if (offset > SLICE_BYTES) await pause()
    bytes.set(part, offset)
    offset += part.length
  }
  const decoder = new Decoder(bytes)
  while (decoder.next(DECODE_SLICE_BYTES)) await pause()
  return decoder.root
}

/** Returns the SHA-256 of the chunks in hexadecimal, or '' as soon as `isWanted` returns false. */
export async function hashOf(chunks: Chunks, isWanted: () => boolean = () => true): Promise<string> {
  const hash = createHash('sha256')
  for await (const chunk of chunks) {
    if (!isWanted()) return ''
    hash.update(chunk)
  }
  return hash.digest('hex')
}
