/**
 * `/console/namespaces`: the namespaces that have queues. A namespace is any prefix and is recorded nowhere, so the keys must be searched.
 *
 * The search has a fixed budget, and says whether that sufficed. It reads a page of keys, and splits the rest of the range at the folders
 * of the page's last key: behind each folder, and where its queues would begin. Those parts go first, so a folder of a million sessions
 * delays the others by one page.
 */
import { prefixRange } from '@balsa/kv/internal'
import { boundsOf, type ByteString, JOBS_ROOT, keyFromString, libraryKeyOf, PLAIN_RANGE, type RangeRequest } from '@balsa/machine/internal'
import type { Caller, Endpoint } from '../etcd/endpoint.js'
import type { EtcdMember } from '../etcd/member.js'
import { resultOf } from '../etcd/range.js'
import { jsonMethod } from './json-method.js'

/** A namespace can also end in a letter, as in `app_jobs/1/mail/job/7`. Only a queue's folder tells that from `cron_jobs/1/runs/5`. */
const QUEUE_FOLDER = /^[^/]+\/(?:(?:job|todo|working|line|worker|session|key|once|pending|dead|schedule)\/|(?:schedule|started)$)/
const MAX_READS = 1000
const PAGE_KEYS = 100
const PAGE_BYTES = 64 * 1024
const MAX_NAMESPACES = 100
const MAX_FOLDER_DEPTH = 4

type Bounds = ReturnType<typeof boundsOf>

export interface Namespaces {
  /** Sorted. Includes the empty one if the caller may read its queues. */
  readonly namespaces: readonly Uint8Array[]
  /** Whether all keys that the caller may read were covered. */
  readonly isComplete: boolean
}

const METHOD = jsonMethod('namespaces', {}, { namespaces: { kind: 'bytes', repeated: true }, isComplete: { kind: 'bool' } })

const under = (prefix: ByteString): Bounds => boundsOf(prefixRange(keyFromString(prefix)))

function requestFor({ from, to }: Bounds): RangeRequest {
  const keys = { key: keyFromString(from || '\0'), rangeEnd: keyFromString(to ?? '\0') }
  return { ...PLAIN_RANGE, ...keys, limit: PAGE_KEYS, keysOnly: true, counted: false }
}

const mayRead = ({ guard, principal }: EtcdMember, bounds: Bounds): boolean =>
  guard.authorizer.ofQuery(principal, { type: 'range', request: requestFor(bounds), maxBytes: PAGE_BYTES }) === null

/** The whole store, or else the ranges that the caller's roles may read. */
function readableRanges(member: EtcdMember): Bounds[] {
  const all = { from: '', to: null }
  if (mayRead(member, all)) return [all]
  const { users, roles } = member.guard.state
  const permissions = (users.get(member.principal ?? '')?.roles ?? []).flatMap((role) => roles.get(role) ?? [])
  return permissions.map(boundsOf).filter((bounds) => mayRead(member, bounds))
}

function namespaceOf(key: ByteString): ByteString | null {
  const own = libraryKeyOf(key)
  if (own !== null) return own.root === JOBS_ROOT ? own.namespace : null
  const rootAt = key.lastIndexOf(JOBS_ROOT)
  return rootAt >= 0 && QUEUE_FOLDER.test(key.slice(rootAt + JOBS_ROOT.length)) ? key.slice(0, rootAt) : null
}

/** Splits the keys after `last` into adjacent ranges. If `last` belongs to a queue, the other queues of its namespace are left out. */
function restAfter(last: ByteString, to: ByteString | null): Bounds[] {
  const namespace = namespaceOf(last)
  const from = (namespace === null ? null : under(namespace + JOBS_ROOT).to) ?? `${last}\0`
  if (to !== null && from >= to) return []
  const folders = [...last.matchAll(/[/:]/g)].slice(0, MAX_FOLDER_DEPTH).map(({ index }) => last.slice(0, index + 1))
  const places = new Set(folders.flatMap((folder) => [folder + JOBS_ROOT, under(folder).to ?? '']))
  const starts = [from, ...[...places].filter((place) => place > from && (to === null || place < to)).sort()]
  return starts.map((start, at) => ({ from: start, to: starts[at + 1] ?? to }))
}

export async function findNamespaces(member: EtcdMember, caller?: Caller, maxReads: number = MAX_READS): Promise<Namespaces> {
  const found = new Set<ByteString>([''])
  const unvisited = readableRanges(member)
  const begun: Bounds[] = []
  for (let reads = 0; reads < maxReads && found.size <= MAX_NAMESPACES; reads++) {
    const range = unvisited.shift() ?? begun.shift()
    if (range === undefined) break
    // Only the first read asks the leader. The others cannot see an older state.
    const { entries, more } = resultOf(await member.read({ type: 'range', request: requestFor(range), maxBytes: PAGE_BYTES }, reads > 0))
    for (const { key } of entries) found.add(namespaceOf(key) ?? '')
    const last = entries.at(-1)
    const rest = more && last !== undefined ? restAfter(last.key, range.to) : []
    begun.push(...rest.slice(0, 1))
    unvisited.push(...rest.slice(1))
    await member.turns.next()
    if (caller?.cancelled) throw caller.cancelled
  }
  const readable = [...found].sort().filter((namespace) => mayRead(member, under(namespace + JOBS_ROOT)))
  return { namespaces: readable.map(keyFromString), isComplete: unvisited.length + begun.length === 0 }
}

export const namespacesEndpoint = (member: EtcdMember): Endpoint => ({
  kind: 'unary',
  method: METHOD,
  handle: (_, caller) => findNamespaces(member, caller),
})
