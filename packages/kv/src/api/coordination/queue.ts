/**
 * The queue behind locks and elections, as etcd's clients have it: everybody puts a key of its own, `name/lease`, and whoever has the
 * smallest create revision is first. The others watch the key before their own alone, so an end wakes one of them and not all.
 */
import { BalsaError } from '@balsa/raft'
import { bytesEqual } from '../../backend/byte-string.js'
import { toBytes, toNumber } from '../calls/selection.js'
import type { BytesLike, CallOptions, KeyValue } from '../store-types.js'
import type { CoordinationEnvironment } from './environment.js'
import { KeptLease } from './kept-lease.js'
import { settledWithin, Waiting, type WaitingLimits } from './waiting.js'
import { queueKey } from '../../model/lease-ids.js'
import { MIN_LEASE_TTL_MS } from '../../model/limits.js'
import { isUnavailable } from '../calls/commands.js'
import { acquireResult } from '../calls/results.js'

export interface Place {
  readonly lease: KeptLease
  readonly key: Uint8Array
  readonly createRevision: number
}

export interface QueueOptions extends WaitingLimits {
  readonly ttlMs?: number | undefined
  readonly value?: BytesLike | undefined
  /** Most ms behind others. */
  readonly waitMs?: number | undefined
}

const DEFAULT_TTL_MS = 10_000
const SLASH = 0x2f
/** Contenders are looked for in so many keys at a time. Nearly always the first one is. */
export const PAGE_KEYS = 8
const FIRST_PAUSE_MS = 20
const LEAVING_MS = 250
const LONGEST_PAUSE_MS = 2000

/** After these nothing will be better the next time, or not before somebody does something about it. */
const FINAL: ReadonlySet<string> = new Set([
  'NO_SPACE',
  'CORRUPT_ALARM',
  'INVALID',
  'TOO_LARGE',
  'STOPPED',
  'VERSION_MISMATCH',
  'CLUSTER_MISMATCH',
  'MALFORMED',
  'UNAUTHENTICATED',
  'PERMISSION_DENIED',
])

/** All keys of a queue begin with it. */
export function queuePrefix(name: BytesLike): Uint8Array {
  const bytes = toBytes(name, 'name')
  const prefix = new Uint8Array(bytes.length + 1)
  prefix.set(bytes)
  prefix[bytes.length] = SLASH
  return prefix
}

/** Waits in the queue until the place is the first. Begins anew, at the end, when its lease was lost on the way. */
export async function waitInQueue(environment: CoordinationEnvironment, prefix: Uint8Array, options: QueueOptions): Promise<Place> {
  const { clock, random } = environment
  const waiting = new Waiting(clock, 'waiting for the cluster', options)
  try {
    for (let failures = 0; ; failures++) {
      const place = await tryOnce(environment, prefix, options, waiting)
      if (place !== null) return place
      if (waiting.signal.aborted) throw waiting.error
      await waiting.pause(Math.min(LONGEST_PAUSE_MS, FIRST_PAUSE_MS * 2 ** failures) * (0.5 + random.next() / 2))
      if (waiting.signal.aborted) throw waiting.error
    }
  } finally {
    waiting.close()
  }
}

/** Null = it did not work this time. */
async function tryOnce(
  environment: CoordinationEnvironment,
  prefix: Uint8Array,
  { ttlMs = DEFAULT_TTL_MS, value = '', waitMs = Number.POSITIVE_INFINITY }: QueueOptions,
  waiting: Waiting,
): Promise<Place | null> {
  let lease: KeptLease | null = null
  try {
    const call = waiting.callOptions
    const entered = await enterAtOnce(environment, prefix, toBytes(value, 'value'), toNumber(ttlMs, 'ttlMs', 1), call)
    lease = entered?.lease ?? (await KeptLease.grant(environment, ttlMs, call, true))
    const key = queueKey(prefix, lease.id)
    const { createRevision } = entered ?? (await environment.store.put(key, value, { lease: lease.id, ifAbsent: true, ...call }))
    const place = { lease, key, createRevision }
    if (entered?.isFirst !== true) await untilFirst(environment, prefix, place, waiting, waitMs)
    if (environment.isClosing) throw new BalsaError('STOPPED', 'the store is closed')
    if (!waiting.isOver && lease.remainingMs > 0) return place
  } catch (error) {
    if (!(error instanceof BalsaError)) throw error
    // Over etcd's interface a full store is no more than the cause of an unknown outcome.
    const refusal = error.cause instanceof BalsaError && error.cause.code === 'NO_SPACE' ? error.cause : error
    if (FINAL.has(refusal.code) || refusal.family === 'fatal') {
      void lease?.release()
      throw refusal
    }
  }
  // Whoever gives up waits a little, so that a program that ends now leaves nothing in the queue; but not for a cluster that does not
  // answer: the key ends with its lease anyway.
  if (lease !== null) await settledWithin(environment.clock, LEAVING_MS, lease.release())
  return null
}

/**
 * Enters the queue with one command. Returns null if the cluster does not have it. The client chooses the lease id, so that it can leave
 * the queue even if it never gets the response.
 */
async function enterAtOnce(
  environment: CoordinationEnvironment,
  prefix: Uint8Array,
  value: Uint8Array,
  ttlMs: number,
  call: CallOptions,
): Promise<{ readonly lease: KeptLease; readonly createRevision: number; readonly isFirst: boolean } | null> {
  const { commands, clock, random } = environment
  if (commands?.mayHave('lockCommand') !== true) return null
  const bits = (): bigint => BigInt(Math.floor(random.next() * 2 ** 30))
  // Below the ids that the store chooses, and those of key leases.
  const id = (1n << 61n) | (bits() << 30n) | bits()
  const sentMs = clock.now()
  const keep = (): KeptLease => new KeptLease(environment, id, Math.max(MIN_LEASE_TTL_MS, ttlMs), sentMs, true)
  try {
    const draft = { type: 'acquire', stamp: null, key: prefix, value, ttlMs, lease: id } as const
    const { createRevision, isFirst } = await commands.write('lock', call, acquireResult, () => draft)
    return { lease: keep(), createRevision, isFirst }
  } catch (error) {
    if (isUnavailable(error)) return null
    if (error instanceof BalsaError && error.family === 'unknown') await settledWithin(clock, LEAVING_MS, keep().release())
    throw error
  }
}

async function untilFirst(
  environment: CoordinationEnvironment,
  prefix: Uint8Array,
  place: Place,
  outer: Waiting,
  waitMs: number,
): Promise<void> {
  const waiting = new Waiting(environment.clock, 'waiting in the queue', { signal: outer.signal })
  waiting.endWith(place.lease.signal)
  try {
    for (;;) {
      const { before, revision } = await answered(() => lookBefore(environment, prefix, place, waiting.signal))
      if (before === null) return
      outer.what = 'waiting for the current holder'
      outer.giveUpAfter(waitMs, `the lock was not free within ${waitMs} ms`)
      await untilDeleted(environment, before, revision, waiting.signal)
      if (waiting.signal.aborted) throw waiting.error
    }
  } finally {
    waiting.close()
  }
}

/** Whoever gave up when the cluster is away would lose the place. His lease says when that is gone. */
async function answered<Answer>(ask: () => Promise<Answer>): Promise<Answer> {
  for (;;) {
    try {
      return await ask()
    } catch (error) {
      if (!(error instanceof BalsaError && error.code === 'DEADLINE')) throw error
    }
  }
}

/** The contender that came just before; null = nobody. LEASE_LOST (refused) when the own key is gone. */
async function lookBefore(
  { store }: CoordinationEnvironment,
  prefix: Uint8Array,
  { createRevision }: Place,
  signal: AbortSignal,
): Promise<{ readonly before: KeyValue | null; readonly revision: number }> {
  const newestFirst = { sortBy: 'createRevision', order: 'descending', keysOnly: true, limit: PAGE_KEYS, signal } as const
  let bound = createRevision
  for (;;) {
    const { entries, more, revision } = await store.range({ prefix }, { ...newestFirst, maxCreateRevision: bound })
    if (bound === createRevision && entries[0]?.createRevision !== createRevision)
      throw new BalsaError('LEASE_LOST', 'the place in the queue is gone')
    const before = entries.find((entry) => entry.createRevision < createRevision && isContender(prefix, entry))
    if (before !== undefined) return { before, revision }
    const last = entries.at(-1)
    if (!more || last === undefined) return { before: null, revision }
    bound = last.createRevision - 1
  }
}

/** Other keys may lie below the same prefix: of locks with longer names, or of users. Their keys do not end with their leases. */
export function isContender(prefix: Uint8Array, { key, lease }: KeyValue): boolean {
  return lease !== 0n && bytesEqual(key, queueKey(prefix, lease))
}

/** Returns when the key was deleted after `revision`, and perhaps for no reason: whoever calls looks again. */
export async function untilDeleted(
  { store }: CoordinationEnvironment,
  { key }: Pick<KeyValue, 'key'>,
  revision: number,
  signal: AbortSignal,
): Promise<void> {
  try {
    for await (const event of store.watch(key, { fromRevision: revision + 1, only: 'deletes', signal })) {
      if (event.type === 'delete') return
    }
  } catch (error) {
    // Gone from the history: whether it was deleted is seen in the present.
    if (error instanceof BalsaError && (error.code === 'COMPACTED' || error.code === 'ABORTED')) return
    throw error
  }
}
