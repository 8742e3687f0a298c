import type { Selection } from '@balsa/kv'
import { decodeBytes, type Encoding } from './bytes.js'
import { UsageError } from './text.js'

export interface SelectionFlags {
  readonly prefix?: boolean
  readonly from?: boolean
  readonly to?: string
}

/** Decodes a single KEY argument. Throws UsageError if it is empty. */
export function keyOf(text: string, encoding: Encoding): Uint8Array {
  const key = decodeBytes(text, encoding, 'KEY')
  if (key.length === 0) throw new UsageError('KEY is empty; add --prefix to select all keys')
  return key
}

/** Returns the range that KEY selects with --prefix, --from or --to, or the single key if none of those flags is given. */
export function selectionOf(keyText: string, flags: SelectionFlags, encoding: Encoding): Selection {
  if (!isRange(flags)) return keyOf(keyText, encoding)
  const key = decodeBytes(keyText, encoding, 'KEY')
  if (flags.prefix === true && (flags.from === true || flags.to !== undefined))
    throw new UsageError('--prefix and --from or --to cannot be combined')
  if (flags.prefix === true) return { prefix: key }
  if (flags.to === undefined) return { from: key, to: null }
  const to = decodeBytes(flags.to, encoding, '--to')
  if (Buffer.compare(to, key) <= 0) throw new UsageError('the range is empty: --to must sort after KEY')
  return { from: key, to }
}

export const isRange = ({ prefix, from, to }: SelectionFlags): boolean => prefix === true || from === true || to !== undefined

/** Parses a flag's value as an integer of at least `least`. Returns undefined if the flag was not given. */
export function wholeNumber(text: string | undefined, flag: string, least = 1): number | undefined {
  if (text === undefined) return undefined
  const number = /^\d+$/.test(text) ? Number(text) : Number.NaN
  if (!Number.isSafeInteger(number) || number < least)
    throw new UsageError(`${flag} must be a whole number of at least ${least}, not ${JSON.stringify(text)}`)
  return number
}
