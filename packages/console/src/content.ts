/** The formats in which a value can be shown and edited. */
import { fromHex, fromText, toText } from './bytes.js'
import { compactJson, indentJson } from './format.js'

export const FORMATS = ['text', 'json', 'hex'] as const
export type Format = (typeof FORMATS)[number]

/** Characters that a text field would not preserve: it normalizes line endings, and does not show other control characters. */
const UNFIT = /[\u0000-\u0008\u000b-\u001f\u007f-\u009f]/

/** The bytes per line of hex, few enough to fit in the panel beside the key list. */
const HEX_LINE = 16

/**
 * Whether every line of the value ends with CRLF. A text field holds only LF, so `write` converts such text and `read` converts it back.
 */
function isCrlfText(value: Uint8Array): boolean {
  const text = toText(value) ?? ''
  return text.includes('\r\n') && !/(?<!\r)\n/.test(text)
}

/**
 * Returns a function that lays out JSON as `stored` is laid out, if that is one line with regular spacing. Otherwise returns null: the
 * whitespace of such a value could not be restored after indenting it.
 */
function layoutOf(stored: string): ((json: string) => string) | null {
  const line = stored.trimEnd()
  const space = ['', ' '].find((each) => line !== '' && compactJson(line, each) === line)
  return space === undefined ? null : (json) => compactJson(json, space) + stored.slice(line.length)
}

/** Formats a value for the editor. Returns null if it cannot be shown in this format. JSON is indented only if `read` can undo that. */
export function write(value: Uint8Array, format: Format): string | null {
  if (format === 'hex') return (value.toHex().match(new RegExp(`.{1,${2 * HEX_LINE}}`, 'g')) ?? []).map(inPairs).join('\n')
  const raw = toText(value)
  const text = raw !== null && isCrlfText(value) ? raw.replaceAll('\r\n', '\n') : raw
  if (text === null || UNFIT.test(text)) return null
  if (format === 'text') return text
  const indented = indentJson(text)
  return indented === null || layoutOf(text) !== null ? indented : text
}

const inPairs = (line: string): string => line.replace(/..(?=.)/g, '$& ')

const CARRIAGE_RETURN = 0x0d

/** Parses the editor's text into bytes, or returns an error message. It restores what `write` has changed to show the value `before`. */
export function read(text: string, format: Format, before: Uint8Array): Uint8Array | string {
  if (format === 'hex') return fromHex(text) ?? 'This is not hexadecimal: two digits for each byte are needed.'
  if (format === 'json' && indentJson(text) === null) return 'This is not valid JSON. Switch to Text to store it anyway.'
  const layOut = format === 'json' ? layoutOf(write(before, 'text') ?? '') : null
  const laidOut = layOut?.(text) ?? text
  return fromText(isCrlfText(before) ? laidOut.replaceAll('\n', '\r\n') : laidOut)
}

/** Returns the most readable format for the value. */
export function bestFormat(value: Uint8Array): Format {
  const text = write(value, 'text')
  if (text === null) return 'hex'
  return /^\s*[[{]/.test(text) && write(value, 'json') !== null ? 'json' : 'text'
}

/** Returns the start of a long value, cut at a character boundary so that text stays valid UTF-8. */
export function headOf(value: Uint8Array, bytes: number): Uint8Array {
  if (value.length <= bytes) return value
  if (value[bytes - 1] === CARRIAGE_RETURN) return value.subarray(0, bytes - 1)
  let end = bytes
  while (end > bytes - MAX_CHARACTER_BYTES && isInside(value[end])) end--
  return value.subarray(0, isInside(value[end]) ? bytes : end)
}

const MAX_CHARACTER_BYTES = 4
const isInside = (byte = 0): boolean => (byte & 0xc0) === 0x80

/** Returns a one-line preview for lists. */
export function preview(value: Uint8Array, length: number): string {
  // Decode four bytes per character of the preview, the most that UTF-8 needs.
  const text = beginningOf(value, 4 * length)
  if (text === null) return `0x${value.subarray(0, length / 2).toHex()}${value.length > length / 2 ? '…' : ''}`
  const shown = text.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]+/gu, ' ')
  return shown.length > length ? `${shown.slice(0, length)}…` : shown
}

/** Decodes the first `bytes` bytes, dropping a partial last character. Returns null if they are not UTF-8. */
function beginningOf(value: Uint8Array, bytes: number): string | null {
  if (value.length <= bytes) return toText(value)
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(value.subarray(0, bytes), { stream: true })
  } catch {
    return null
  }
}
