/** Converts between bytes and lossless text notations, for showing and editing keys and values. */
import { bytesEqual } from '@balsa/machine/internal'

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })
const encoder = new TextEncoder()

export const fromText = (text: string): Uint8Array => encoder.encode(text)

/** Returns null if the bytes are not valid UTF-8. */
export function toText(bytes: Uint8Array): string | null {
  try {
    return utf8.decode(bytes)
  } catch {
    return null
  }
}

/** Parses hexadecimal digits, ignoring whitespace. Returns null if the text is invalid. */
export function fromHex(text: string): Uint8Array | null {
  try {
    return Uint8Array.fromHex(text.replace(/\s+/g, ''))
  } catch {
    return null
  }
}

export const beginsWith = (bytes: Uint8Array, prefix: Uint8Array): boolean => bytesEqual(bytes.subarray(0, prefix.length), prefix)

/** Control characters, formatting marks that affect the surrounding text, and characters that look like a space. */
const UNSAFE = /[\u0000-\u001f\u007f-\u00a0\u00ad\u1680\u2000-\u200f\u2028-\u202f\u205f-\u206f\u3000\ufeff]/g
/** A leading or trailing space, which would be invisible. */
const OUTER_SPACE = /^ | $/g

const escaped = (bytes: Uint8Array): string => [...bytes].map((byte) => `\\x${byte.toString(16).padStart(2, '0')}`).join('')

/** Formats a key as text, with `\x00` for an invisible or invalid byte and `\\` for a backslash. */
export const showKey = (key: Uint8Array): string => visible(key).replace(OUTER_SPACE, '\\x20')

function visible(key: Uint8Array): string {
  const text = toText(key)
  if (text !== null) return text.replaceAll('\\', '\\\\').replace(UNSAFE, (character) => escaped(encoder.encode(character)))
  const ascii = [...key].map((byte) => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : escaped(Uint8Array.of(byte))))
  return ascii.map((part) => (part === '\\' ? '\\\\' : part)).join('')
}

/** The inverse of `showKey`. A backslash that starts no known escape is taken literally. */
export function parseKey(text: string): Uint8Array {
  const parts = [...text.matchAll(/\\x([0-9a-f]{2})|\\\\|\\|[^\\]+/gi)].map(([part, hex]) => {
    if (hex !== undefined) return Uint8Array.of(Number.parseInt(hex, 16))
    return encoder.encode(part === '\\\\' ? '\\' : part)
  })
  return joined(parts)
}

function joined(parts: readonly Uint8Array[]): Uint8Array {
  const all = new Uint8Array(parts.reduce((length, part) => length + part.length, 0))
  let at = 0
  for (const part of parts) {
    all.set(part, at)
    at += part.length
  }
  return all
}
