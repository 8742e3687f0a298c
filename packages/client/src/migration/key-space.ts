/** Reads a key space page by page, at one revision. */
import { restOf } from '@balsa/kv/internal'
import { compareBytes, type KeyRange } from '@balsa/machine/internal'
import { KVService, type RangeResponse } from '@balsa/proto/etcdserverpb'
import type { KeyValue } from '@balsa/proto/mvccpb'
import { BalsaError } from '@balsa/raft'
import type { EtcdClient } from '../etcd/etcd-client.js'

const { Range } = KVService.methods

const FIRST_PAGE_KEYS = 32
const MAX_PAGE_KEYS = 10_000
/** The target size of a page in bytes. The number of keys per page is adjusted to approach it. */
const PAGE_BYTES = 1024 * 1024

/** A cluster's id and current revision, and the number of keys in the key space. */
export interface KeySpaceSummary {
  readonly clusterId: bigint
  readonly revision: number
  readonly count: number
}

/** Reads the key space's summary linearizably. */
export async function summarize(client: EtcdClient, space: KeyRange): Promise<KeySpaceSummary> {
  const { header, count } = await client.call(Range, { ...space, countOnly: true })
  if (header === null) throw new BalsaError('MALFORMED', 'a response without a header')
  return { clusterId: header.clusterId, revision: header.revision, count }
}

/** Yields the key-value pairs at `revision` in key order. Throws COMPACTED if the revision is compacted. */
export async function* pairsAt(
  client: EtcdClient,
  space: KeyRange,
  revision: number,
  { keysOnly }: { readonly keysOnly: boolean },
): AsyncGenerator<KeyValue, void, undefined> {
  let limit = FIRST_PAGE_KEYS
  for (let range: KeyRange | null = space; range !== null;) {
    const page: RangeResponse | null = await client.call(Range, { ...range, revision, limit, keysOnly }).catch((error: unknown) => {
      // The page was too large. Retry with a lower key limit.
      if (error instanceof BalsaError && error.code === 'TOO_LARGE' && limit > 1) return null
      throw error
    })
    if (page === null) {
      limit = Math.ceil(limit / 4)
      continue
    }
    const { kvs, more } = page
    yield* kvs
    const last = kvs.at(-1)
    if (!more || last === undefined) return
    range = restOf(range, last.key, false)
    const bytes = kvs.reduce((sum, pair) => sum + pair.key.length + pair.value.length, 0)
    limit = Math.min(MAX_PAGE_KEYS, Math.max(1, Math.min(limit * 4, Math.floor((limit * PAGE_BYTES) / Math.max(1, bytes)))))
  }
}

/** Whether a key from a keys-only range exists and has no lease. From 3.7, etcd omits leases there, so the key is read again. */
export async function isUnleased(client: EtcdClient, { key, lease }: KeyValue): Promise<boolean> {
  return lease === 0n && (await client.call(Range, { key })).kvs[0]?.lease === 0n
}

/** Merge-joins two sequences that are sorted by key. The element is null for a sequence that lacks the key. */
export async function* joinByKey(
  left: AsyncIterator<KeyValue>,
  right: AsyncIterator<KeyValue>,
): AsyncGenerator<readonly [KeyValue | null, KeyValue | null], void, undefined> {
  let [a, b] = await Promise.all([left.next(), right.next()])
  for (;;) {
    if (a.done === true && b.done === true) return
    const order = a.done === true ? 1 : b.done === true ? -1 : compareBytes(a.value.key, b.value.key)
    yield [order <= 0 && a.done !== true ? a.value : null, order >= 0 && b.done !== true ? b.value : null]
    if (order <= 0) a = await left.next()
    if (order >= 0) b = await right.next()
  }
}
