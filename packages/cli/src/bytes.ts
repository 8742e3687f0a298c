import { escapeControl } from '@balsa/server/internal'
import type { Io } from './io.js'
import { UsageError } from './text.js'

/** The encoding of keys and values in arguments and output. */
export type Encoding = 'text' | 'hex' | 'base64'

export interface EncodingFlags {
  readonly hex?: boolean
  readonly base64?: boolean
}

export function encodingOf(flags: EncodingFlags): Encoding {
  if (flags.hex === true && flags.base64 === true) throw new UsageError('--hex and --base64 cannot be combined')
  if (flags.hex === true) return 'hex'
  return flags.base64 === true ? 'base64' : 'text'
}

/** Throws UsageError unless the whole text is valid in the encoding, so that a truncated value is never stored. */
export function decodeBytes(text: string, encoding: Encoding, what: string): Uint8Array {
  if (encoding === 'text') return Buffer.from(text, 'utf8')
  const bytes = Buffer.from(text, encoding)
  const exact = encoding === 'hex' ? bytes.toString('hex') === text.toLowerCase() : bytes.toString('base64') === text
  if (!exact) throw new UsageError(`${what} is not ${encoding === 'hex' ? 'hexadecimal' : 'base64'}`)
  return bytes
}

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

function asText(bytes: Uint8Array): string | null {
  try {
    return utf8.decode(bytes)
  } catch {
    return null
  }
}

/** Formats bytes for a terminal or a table, with control characters escaped. */
export const displayBytes = (bytes: Uint8Array, encoding: Encoding): string => escapeControl(written(bytes, encoding))

/** Like `displayBytes`, but keeps newlines and tabs. For a value that is printed on its own. */
export const displayLines = (bytes: Uint8Array, encoding: Encoding): string =>
  written(bytes, encoding).replace(/[^\n\t]+/g, (part) => escapeControl(part))

function written(bytes: Uint8Array, encoding: Encoding): string {
  if (encoding !== 'text') return Buffer.from(bytes).toString(encoding)
  return asText(bytes) ?? Buffer.from(bytes).toString('latin1')
}

/** Formats bytes for JSON and names the encoding used. Bytes that are not valid UTF-8 fall back from text to base64. */
export function jsonBytes(bytes: Uint8Array, encoding: Encoding): { readonly text: string; readonly encoding: 'utf8' | 'hex' | 'base64' } {
  const text = encoding === 'text' ? asText(bytes) : null
  if (text !== null) return { text, encoding: 'utf8' }
  const used = encoding === 'text' ? 'base64' : encoding
  return { text: Buffer.from(bytes).toString(used), encoding: used }
}

/** The limit on standard input. It exceeds the size of any valid value. */
const MAX_STDIN_BYTES = 10 * 1024 * 1024

/** Decodes the VALUE argument. For `-`, returns the raw bytes of standard input. */
export async function readValue(argument: string, encoding: Encoding, io: Io): Promise<Uint8Array> {
  if (argument !== '-') return decodeBytes(argument, encoding, 'VALUE')
  const chunks: Uint8Array[] = []
  let length = 0
  for await (const chunk of io.stdin) {
    const bytes: Uint8Array = typeof chunk === 'string' ? Buffer.from(chunk) : (chunk as Uint8Array)
    length += bytes.length
    if (length > MAX_STDIN_BYTES)
      throw new UsageError(`standard input has more than ${MAX_STDIN_BYTES} bytes, which exceeds the largest value`)
    chunks.push(bytes)
  }
  return Buffer.concat(chunks)
}
