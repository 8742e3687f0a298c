/** `/console/previews`: the start of each listed value, and its time left. etcd's API sends only whole values, and one TTL per call. */
import { type KeyEntry, PLAIN_RANGE } from '@balsa/machine/internal'
import type { Caller, Endpoint, UnaryEndpoint } from '../etcd/endpoint.js'
import { etcdError } from '../etcd/errors.js'
import type { EtcdMember } from '../etcd/member.js'
import { resultOf } from '../etcd/range.js'
import { jsonMessage, jsonMethod } from './json-method.js'

const MAX_KEYS = 100
const HEAD_BYTES = 512
const NO_END = new Uint8Array(0)
/** A value is verified as a whole, so a call reads no further values once it has read this much. */
const MAX_READ_BYTES = 16 * 1024 * 1024

interface Preview {
  readonly exists: boolean
  readonly head?: Uint8Array
  /** The length of the whole value. Absent if the value was not read. */
  readonly bytes?: number
  /** Absent if the key does not expire. */
  readonly leftMs?: number
}

const PREVIEW = jsonMessage('Preview', {
  exists: { kind: 'bool' },
  head: { kind: 'bytes' },
  bytes: { kind: 'uint32', optional: true },
  leftMs: { kind: 'int64', optional: true },
})
const METHOD = jsonMethod(
  'previews',
  { keys: { kind: 'bytes', repeated: true } },
  { previews: { kind: 'message', repeated: true, message: () => PREVIEW } },
)

/** Reads locally, because the page has just listed the keys at this member. Returns a preview for each key, in order. */
export async function readPreviews(member: EtcdMember, keys: readonly Uint8Array[], caller?: Caller): Promise<Preview[]> {
  if (keys.length > MAX_KEYS) throw etcdError('requestTooLarge', `the limit is ${MAX_KEYS} keys`)
  const previews: Preview[] = []
  let readBytes = 0
  for (const key of keys) {
    if (key.length === 0) throw etcdError('emptyKey')
    const keysOnly = readBytes >= MAX_READ_BYTES
    const answer = await member.read(
      { type: 'range', request: { ...PLAIN_RANGE, key, rangeEnd: NO_END, keysOnly }, maxBytes: Infinity },
      true,
    )
    const [entry] = resultOf(answer).entries
    readBytes += entry?.value.length ?? 0
    previews.push(entry === undefined ? { exists: false } : await previewOf(member, entry, keysOnly))
    await member.turns.next()
    if (caller?.cancelled) throw caller.cancelled
  }
  return previews
}

async function previewOf(member: EtcdMember, { value, lease }: KeyEntry, keysOnly: boolean): Promise<Preview> {
  const shown = keysOnly ? { exists: true } : { exists: true, head: Uint8Array.from(value.subarray(0, HEAD_BYTES)), bytes: value.length }
  if (lease === 0n) return shown
  const answer = await member.read({ type: 'lease', lease, withKeys: false, keysFrom: '' }, true)
  // A missing lease has ended, or a write has just replaced it. Its time is then unknown.
  return answer.lease === null ? shown : { ...shown, leftMs: Math.floor(answer.lease.remainingMs) }
}

export function previewsEndpoint(member: EtcdMember): Endpoint {
  const handle: UnaryEndpoint['handle'] = async (request, caller) => ({
    previews: await readPreviews(member, (request as { readonly keys: readonly Uint8Array[] }).keys, caller),
  })
  return { kind: 'unary', method: METHOD, handle }
}
