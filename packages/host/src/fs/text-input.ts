/**
 * The text reader for every file and stream that a person may have saved or typed.
 *
 * It accepts UTF-8 with or without a byte order mark (BOM) and UTF-16 with a BOM, and turns CRLF and CR into LF. It rejects
 * everything else with INVALID instead of guessing: a replacement character would silently change a password or a key.
 * Error messages never quote the input, which may be secret.
 */
import { createReadStream, readFileSync } from 'node:fs'
import { TextDecoder } from 'node:util'
import { BalsaError } from '@balsa/raft'

type Chunks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>

const LF = 0x0a
const DEFAULT_MAX_LENGTH = 256 * 1024 * 1024

function encodingOf([first, second]: Uint8Array): string {
  if (first === 0xff && second === 0xfe) return 'utf-16le'
  return first === 0xfe && second === 0xff ? 'utf-16be' : 'utf-8'
}

/** Decodes input chunk by chunk, and counts lines for error messages. */
class ChunkDecoder {
  readonly #source: string
  #decoder: TextDecoder | undefined
  /** Holds the first byte until the second shows whether the input starts with a BOM. */
  #head: Uint8Array = new Uint8Array(0)
  #afterCr = false
  #line = 1

  constructor(source: string) {
    this.#source = source
  }

  /** Decodes and yields about one line at a time, so that the caller receives all valid lines before an invalid one throws. */
  *push(chunk: Uint8Array, last: boolean): Generator<string> {
    let bytes = chunk
    if (this.#decoder === undefined) {
      bytes = this.#head = Buffer.concat([this.#head, chunk])
      if (bytes.length < 2 && (bytes[0] ?? 0xff) >= 0xfe && !last) return
      this.#decoder = new TextDecoder(encodingOf(bytes), { fatal: true })
    }
    for (let start = 0; start < bytes.length; ) {
      const end = bytes.indexOf(LF, start) + 1 || bytes.length
      yield this.#decode(this.#decoder, bytes.subarray(start, end))
      start = end
    }
    if (last) yield this.#decode(this.#decoder, undefined)
  }

  #decode(decoder: TextDecoder, bytes: Uint8Array | undefined): string {
    let raw: string
    try {
      raw = decoder.decode(bytes, { stream: bytes !== undefined })
    } catch {
      throw this.#invalid(`is not ${decoder.encoding.toUpperCase()} text`)
    }
    if (raw === '') return ''
    if (raw.includes('\0')) throw this.#invalid('is not UTF-8 text: it contains a NUL byte (binary data, or UTF-16 without a BOM)')
    const text = (this.#afterCr && raw.startsWith('\n') ? raw.slice(1) : raw).replace(/\r\n?/g, '\n')
    this.#afterCr = raw.endsWith('\r')
    for (let at = text.indexOf('\n'); at >= 0; at = text.indexOf('\n', at + 1)) this.#line++
    return text
  }

  #invalid(cause: string): BalsaError {
    return new BalsaError('INVALID', `cannot read ${this.#source}: line ${this.#line} ${cause}`, { hint: 'Save it as UTF-8.' })
  }
}

async function* decodeChunks(input: Chunks, source: string): AsyncGenerator<Iterable<string>> {
  const decoder = new ChunkDecoder(source)
  for await (const chunk of input) yield decoder.push(chunk, false)
  yield decoder.push(new Uint8Array(0), true)
}

/**
 * Decodes a whole input. `source` names it in errors, for example a path or "standard input".
 * @throws INVALID if the bytes are neither UTF-8 nor UTF-16 with a BOM.
 */
export const decodeText = (bytes: Uint8Array, source: string): string => [...new ChunkDecoder(source).push(bytes, true)].join('')

/**
 * Reads a stream to its end, as {@link decodeText} does.
 * @throws TOO_LARGE as soon as the text exceeds `maxLength` characters.
 */
export async function readText(input: Chunks, source: string, maxLength = DEFAULT_MAX_LENGTH): Promise<string> {
  let text = ''
  for await (const parts of decodeChunks(input, source)) {
    for (const part of parts) text += part
    if (text.length > maxLength) throw new BalsaError('TOO_LARGE', `cannot read ${source}: it is longer than ${maxLength} characters`)
  }
  return text
}

/**
 * Yields the lines of a stream without their line endings, in bounded memory.
 * @throws TOO_LARGE as soon as a line exceeds `maxLength` characters.
 */
export async function* readLines(input: Chunks, source: string, maxLength = DEFAULT_MAX_LENGTH): AsyncGenerator<string, void> {
  let line = ''
  let number = 1
  for await (const parts of decodeChunks(input, source)) {
    for (const part of parts) {
      for (const [index, text] of part.split('\n').entries()) {
        if (index > 0) {
          yield line
          line = ''
          number++
        }
        line += text
        if (line.length > maxLength)
          throw new BalsaError('TOO_LARGE', `cannot read ${source}: line ${number} is longer than ${maxLength} characters`)
      }
    }
  }
  if (line !== '') yield line
}

/** Reads a file, as {@link decodeText} does. File system errors such as ENOENT pass through unchanged. */
export const readTextFile = (path: string, source = path): Promise<string> => readText(createReadStream(path), source)

export const readTextFileSync = (path: string, source = path): string => decodeText(readFileSync(path), source)
