/** The keys that the user may read. A member refuses a range unless the user may read all of it, so the console must ask for less. */
import { prefixRange } from '@balsa/kv/internal'
import { behindPrefix, type Bounds, boundsOf, keyFromString, merged } from '@balsa/machine/internal'
import { showKey } from './bytes.js'
import type { Gateway } from './gateway.js'

interface WirePermission {
  readonly permType?: 'READ' | 'WRITE' | 'READWRITE'
  readonly key?: string
  readonly range_end?: string
}

export const boundsOfPrefix = (prefix: Uint8Array): Bounds => boundsOf(prefixRange(prefix))

/** Returns the sorted parts of `within` that the user's roles may read. The root role lists no permissions, so it contributes nothing. */
export async function readableRanges(gateway: Gateway, within: Bounds): Promise<readonly Bounds[]> {
  const { roles = [] } = await gateway.call<{ roles?: readonly string[] }>('v3/auth/user/get', { name: gateway.user })
  const granted = await Promise.all(roles.map((role) => gateway.call<{ perm?: readonly WirePermission[] }>('v3/auth/role/get', { role })))
  const ranges = granted
    .flatMap(({ perm = [] }) => perm)
    .filter(({ permType }) => permType !== 'WRITE')
    .map(({ key = '', range_end = '' }) => boundsOf({ key: Uint8Array.fromBase64(key), rangeEnd: Uint8Array.fromBase64(range_end) }))
  return merged(ranges.map((range) => overlap(range, within)))
}

/** The result may be empty, in which case it ends before it begins. */
const overlap = (one: Bounds, other: Bounds): Bounds => ({
  from: one.from > other.from ? one.from : other.from,
  to: one.to === null || (other.to !== null && other.to < one.to) ? other.to : one.to,
})

/** Names the keys with a prefix, as the object of a sentence. */
export const keysBelow = (prefix: Uint8Array): string => (prefix.length === 0 ? 'every key' : `the keys below ${showKey(prefix)}`)

export function describeRange({ from, to }: Bounds): string {
  const first = keyFromString(from)
  if (to === `${from}\0`) return `the key ${showKey(first)}`
  if (to === behindPrefix(from)) return keysBelow(first)
  return `the keys from ${showKey(first)} ${to === null ? 'on' : `up to ${showKey(keyFromString(to))}`}`
}
