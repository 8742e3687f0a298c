/**
 * Limits the input of JSON.parse. An unauthenticated client can send several MB, and a text of only brackets would block the event loop for
 * a second or more.
 */
import { MAX_DEPTH } from '@balsa/proto/internal'
import { BalsaError } from '@balsa/raft'

/** The maximum JSON nesting depth. Each message level takes up to two JSON levels: an object inside an array. */
const MAX_JSON_DEPTH = 2 * MAX_DEPTH
/** The maximum number of values in a JSON text: twice as many as the largest transaction needs. */
export const MAX_JSON_VALUES = 20_000

const QUOTE = 0x22
const COMMA = 0x2c
const BACKSLASH = 0x5c
const OPEN_ARRAY = 0x5b
const CLOSE_ARRAY = 0x5d
const OPEN_OBJECT = 0x7b
const CLOSE_OBJECT = 0x7d

/** Throws MALFORMED if the text is nested too deeply or has too many values. It does not check the syntax. */
export function checkJsonBounds(text: string, maxValues: number = MAX_JSON_VALUES): void {
  let depth = 0
  let values = 1
  for (let at = 0; at < text.length; at++) {
    switch (text.charCodeAt(at)) {
      case QUOTE:
        at = endOfString(text, at)
        break
      case OPEN_ARRAY:
      case OPEN_OBJECT:
        values++
        if (++depth > MAX_JSON_DEPTH) throw new BalsaError('MALFORMED', `JSON nested more than ${MAX_JSON_DEPTH} deep`)
        break
      case CLOSE_ARRAY:
      case CLOSE_OBJECT:
        depth--
        break
      case COMMA:
        values++
    }
    if (values > maxValues) throw new BalsaError('MALFORMED', `JSON with more than ${maxValues} values`)
  }
}

/** Returns the index of the string's closing quote. Uses `indexOf`, because strings can be long. */
function endOfString(text: string, start: number): number {
  for (let end = text.indexOf('"', start + 1); end !== -1; end = text.indexOf('"', end + 1)) {
    let before = end
    while (text.charCodeAt(before - 1) === BACKSLASH) before--
    if ((end - before) % 2 === 0) return end
  }
  return text.length
}
