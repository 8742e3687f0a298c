import { prefixRange } from '@balsa/kv/internal'
import { behindPrefix, type Bounds, type KeyRange, keyFromString, keyToString } from '@balsa/machine/internal'
import { beginsWith } from './bytes.js'
import type { Gateway } from './gateway.js'
import { leaseId } from './leases.js'
import { isDenied } from './refusal.js'
import { boundsOfPrefix, readableRanges } from './rights.js'

export interface Entry {
  readonly key: Uint8Array
  readonly value: Uint8Array
  readonly createRevision: number
  readonly modRevision: number
  readonly version: number
  /** The lease id in hexadecimal, or null if the key has no lease. */
  readonly lease: string | null
}

/** An entry in the gateway's JSON, where 64-bit numbers are strings and default values are omitted. */
interface WireEntry {
  readonly key?: string
  readonly value?: string
  readonly create_revision?: string
  readonly mod_revision?: string
  readonly version?: string
  readonly lease?: string
}

interface WireRange {
  readonly header?: { readonly revision?: string }
  readonly kvs?: readonly WireEntry[]
  readonly more?: boolean
  readonly count?: string
}

interface WireTxn {
  readonly succeeded?: boolean
  readonly header?: { readonly revision?: string }
  readonly responses?: readonly { readonly response_range?: WireRange; readonly response_delete_range?: { readonly deleted?: string } }[]
}

export const entryOf = (wire: WireEntry): Entry => ({
  key: Uint8Array.fromBase64(wire.key ?? ''),
  value: Uint8Array.fromBase64(wire.value ?? ''),
  createRevision: Number(wire.create_revision ?? 0),
  modRevision: Number(wire.mod_revision ?? 0),
  version: Number(wire.version ?? 0),
  lease: wire.lease === undefined || wire.lease === '0' ? null : leaseId(wire.lease),
})

export const wireRange = ({ key, rangeEnd }: KeyRange) => ({ key: key.toBase64(), range_end: rangeEnd.toBase64() })

const read = (gateway: Gateway, range: KeyRange, more: object = {}): Promise<WireRange> =>
  gateway.call('v3/kv/range', { ...wireRange(range), ...more })

/** Reads the key at `revision`, or its current value if that is 0. Returns null if it does not exist. */
export async function readEntry(gateway: Gateway, key: Uint8Array, revision = 0): Promise<Entry | null> {
  const { kvs: [found] = [] } = await read(gateway, { key, rangeEnd: NONE }, { revision })
  return found === undefined ? null : entryOf(found)
}

export type Row =
  | { readonly type: 'key'; readonly key: Uint8Array; readonly modRevision: number }
  /** Represents all keys with this prefix. */
  | { readonly type: 'folder'; readonly key: Uint8Array }

interface Page {
  readonly rows: readonly Row[]
  /** Where the next page begins; null when this is the last one. */
  readonly next: Uint8Array | null
}

const PAGE_ROWS = 100
/** The most range requests for one page of folders. */
const MAX_READS = 100
const SLASH = 0x2f
const NONE = new Uint8Array(0)

const rangeOf = ({ from, to }: Bounds): KeyRange => ({ key: keyFromString(from), rangeEnd: keyFromString(to ?? '\0') })

export interface Listing extends Page {
  /** The number of keys on all pages. */
  readonly count: number
  /** Whether the user may read only some of the keys with the prefix. */
  readonly isPartial: boolean
}

export interface ListOptions {
  readonly prefix: Uint8Array
  /** Where the page begins; null for the first one. */
  readonly from: Uint8Array | null
  /** Whether keys that share a prefix up to the next slash are collapsed into one row. */
  readonly folders: boolean
}

/** Lists one page of the keys that the user may read, without values. Rejects with Refused if the user may read none with the prefix. */
export async function listKeys(gateway: Gateway, options: ListOptions): Promise<Listing> {
  const list = async (ranges: readonly Bounds[]) => {
    const counts = await Promise.all(ranges.map((range) => read(gateway, rangeOf(range), { count_only: true })))
    return { ...(await readPage(gateway, ranges, options)), count: counts.reduce((sum, { count = 0 }) => sum + Number(count), 0) }
  }
  const whole = boundsOfPrefix(options.prefix)
  try {
    return { ...(await list([whole])), isPartial: false }
  } catch (error) {
    const ranges = isDenied(error) ? await readableRanges(gateway, whole) : []
    if (ranges.length === 0) throw error
    return { ...(await list(ranges)), isPartial: true }
  }
}

async function readPage(gateway: Gateway, ranges: readonly Bounds[], { prefix, from, folders }: ListOptions): Promise<Page> {
  const rows: Row[] = []
  let rest = rangesFrom(ranges, from === null ? '' : keyToString(from))
  for (let reads = 0; reads < MAX_READS && rows.length < PAGE_ROWS && rest[0] !== undefined; reads++) {
    const { kvs = [], more = false } = await read(gateway, rangeOf(rest[0]), { limit: PAGE_ROWS - rows.length, keys_only: true })
    for (const wire of kvs) {
      const { key, modRevision } = entryOf(wire)
      const folder = folders ? folderOf(key, prefix) : null
      const last = rows.at(-1)
      if (folder === null) rows.push({ type: 'key', key, modRevision })
      else if (last?.type !== 'folder' || !beginsWith(key, last.key)) rows.push({ type: 'folder', key: folder })
    }
    rest = rangesAfter(more ? rest : rest.slice(1), rows.at(-1))
  }
  return { rows, next: rest[0] === undefined ? null : keyFromString(rest[0].from) }
}

const rangesFrom = (ranges: readonly Bounds[], start: string): readonly Bounds[] =>
  ranges.filter(({ to }) => to === null || to > start).map(({ from, to }) => ({ from: from > start ? from : start, to }))

/** Skips the row's key, or the rest of its folder. */
function rangesAfter(ranges: readonly Bounds[], row: Row | undefined): readonly Bounds[] {
  if (row === undefined) return ranges
  const key = keyToString(row.key)
  const start = row.type === 'folder' ? behindPrefix(key) : `${key}\0`
  return start === null ? [] : rangesFrom(ranges, start)
}

function folderOf(key: Uint8Array, prefix: Uint8Array): Uint8Array | null {
  const slash = key.indexOf(SLASH, prefix.length)
  return slash === -1 ? null : key.slice(0, slash + 1)
}

/** Returns the parent folder of a prefix. */
export function parentOf(prefix: Uint8Array): Uint8Array {
  const end = prefix.at(-1) === SLASH ? prefix.length - 1 : prefix.length
  return prefix.slice(0, prefix.subarray(0, end).lastIndexOf(SLASH) + 1)
}

export interface Counted {
  readonly count: number
  /** The store's revision at the time of the count. */
  readonly revision: number
}

export async function countKeys(gateway: Gateway, prefix: Uint8Array): Promise<Counted> {
  const { count, header } = await read(gateway, prefixRange(prefix), { count_only: true })
  return { count: Number(count ?? 0), revision: Number(header?.revision ?? 0) }
}

export type Change =
  /** The change was applied. `now` is the entry that a put wrote. */
  | { readonly done: true; readonly count: number; readonly now: Entry | null }
  /** The condition failed. `now` is the current entry, or null if the key does not exist. */
  | { readonly done: false; readonly now: Entry | null }

const changed = ({ succeeded, responses }: WireTxn): Change => {
  const [found] = responses?.at(-1)?.response_range?.kvs ?? []
  const now = found === undefined ? null : entryOf(found)
  if (succeeded !== true) return { done: false, now }
  return { done: true, count: Number(responses?.[0]?.response_delete_range?.deleted ?? 0), now }
}

/** Puts the key if its mod revision is still `modRevision`, where 0 means absent. The key keeps its lease. */
export async function putIfUnchanged(gateway: Gateway, key: Uint8Array, value: Uint8Array, modRevision: number): Promise<Change> {
  const put = { key: key.toBase64(), value: value.toBase64(), ignore_lease: modRevision > 0 }
  // Read the entry in the same transaction, because another client could change it before a later read.
  const success = [{ request_put: put }, { request_range: { key: put.key } }]
  return changed(await gateway.call('v3/kv/txn', { ...unchanged(key, modRevision), success }))
}

export async function deleteIfUnchanged(gateway: Gateway, key: Uint8Array, modRevision: number): Promise<Change> {
  const deletion = { request_delete_range: { key: key.toBase64() } }
  return changed(await gateway.call('v3/kv/txn', { ...unchanged(key, modRevision), success: [deletion] }))
}

const unchanged = (key: Uint8Array, modRevision: number) => ({
  compare: [{ key: key.toBase64(), target: 'MOD', result: 'EQUAL', mod_revision: String(modRevision) }],
  failure: [{ request_range: { key: key.toBase64() } }],
})

/** Deletes all keys with the prefix, unless any of them was written after they were counted. */
export async function deletePrefix(gateway: Gateway, prefix: Uint8Array, { revision }: Counted): Promise<Change> {
  const keys = wireRange(prefixRange(prefix))
  const txn = {
    compare: [{ ...keys, target: 'MOD', result: 'LESS', mod_revision: String(revision + 1) }],
    success: [{ request_delete_range: keys }],
  }
  return changed(await gateway.call('v3/kv/txn', txn))
}
