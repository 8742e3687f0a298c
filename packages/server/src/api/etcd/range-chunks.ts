/**
 * Reads a range in key order as a series of chunks, all at one revision. The next chunk is read only when the caller asks for it, and
 * nothing is pinned in between. So, as in etcd, a compaction past that revision fails the rest of the range.
 */
import { restOf } from '@balsa/kv/internal'
import { type KeyEntry, keyFromString, type KeyRange, type QueryCaller, type RangeAnswer, type RangeRequest } from '@balsa/machine/internal'
import { rethrow } from './errors.js'
import type { EtcdMember } from './member.js'
import { resultOf } from './range.js'

/** A chunk ends as soon as it reaches this size. That keeps it below the 4 MiB that gRPC clients accept by default. */
const CHUNK_BYTES = 1024 * 1024
/** The most pairs in a chunk, which is encoded in one time slice. */
const CHUNK_PAIRS = 1000

const isFiltered = ({ minModRevision, maxModRevision, minCreateRevision, maxCreateRevision }: RangeRequest): boolean =>
  minModRevision + maxModRevision + minCreateRevision + maxCreateRevision > 0

/** Passes each chunk but the last to `send`, and waits for it. Returns the result with the last chunk. Rejects with GrpcError. */
export async function readInChunks(
  member: EtcdMember,
  request: RangeRequest,
  serializable: boolean,
  caller: QueryCaller,
  send: (entries: readonly KeyEntry[]) => Promise<void>,
): Promise<RangeAnswer> {
  let { revision } = request
  let storeRevision = 0
  const read = async (part: Partial<RangeRequest>) => {
    const query = { type: 'scan', request: { ...request, ...part, revision }, maxBytes: CHUNK_BYTES, caller } as const
    // Only the first read needs a ReadIndex round. After it, this member has applied the revision.
    const answer = await (await member.read(query, serializable || storeRevision > 0)).answer.catch(rethrow)
    storeRevision ||= answer.revision
    revision ||= answer.revision
    return resultOf(answer)
  }
  const limit = request.limit === 0 ? Number.POSITIVE_INFINITY : request.limit
  let rest: KeyRange = request
  for (let sent = 0; ;) {
    const left = limit - sent
    // A chunk that can reach the limit also counts the rest of the range. The state machine derives the next page's count from that.
    const counted = left <= CHUNK_PAIRS && !isFiltered(request)
    const { entries, more, count } = await read({ key: rest.key, rangeEnd: rest.rangeEnd, limit: Math.min(CHUNK_PAIRS, left), counted })
    const last = more && entries.length < left ? entries.at(-1) : undefined
    const next = last === undefined ? null : restOf(request, keyFromString(last.key), request.descending)
    if (next === null) {
      const total = isFiltered(request) ? (await read({ countOnly: true })).count : sent + (count ?? entries.length)
      return { type: 'range', revision: storeRevision, refusal: null, result: { entries, more, count: total } }
    }
    await send(entries)
    sent += entries.length
    rest = next
  }
}
