/**
 * The queue behind locks and elections, compatible with etcd's clients. Each contender puts a key `name/lease`, and the key with the lowest
 * create revision is the holder. Each waiter watches only its predecessor, so a release wakes one waiter.
 */
import { bytesEqual, drawLockLease, keyToString, MIN_LEASE_TTL_MS, queueKey } from '@balsa/machine/internal'
import { BalsaError, type ErrorCode } from '@balsa/raft'
import { toBytes, toNumber } from '../../api/calls/selection.js'
import type { BytesLike, CallOptions, KeyValue, ReadOptions, Transaction } from '../../api/store-types.js'
import { forLibrary } from '../../api/calls/watch-limit.js'
import type { CoordinationEnvironment } from './environment.js'
import { KeptLease, momentOf } from './kept-lease.js'
import { settledWithin, Waiting, type WaitingLimits } from '../../api/calls/waiting.js'
import { acquireResult } from '../../api/calls/results.js'

export interface QueueEntry {
  readonly lease: KeptLease
  readonly key: Uint8Array
  readonly createRevision: number
}

export interface QueueOptions extends WaitingLimits {
  readonly ttlMs?: number | undefined
  readonly value?: BytesLike | undefined
  /** The time limit for waiting behind other contenders. */
  readonly waitMs?: number | undefined
}

const DEFAULT_TTL_MS = 10_000
const SLASH = 0x2f
/** The page size when searching for contenders. It is small because the first key found is nearly always a contender's. */
export const PAGE_KEYS = 8
const FIRST_PAUSE_MS = 20
const LEAVING_MS = 250
const LONGEST_PAUSE_MS = 2000

/** Errors that a retry cannot fix, at least not without an operator. */
const FINAL: ReadonlySet<ErrorCode> = new Set([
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

const newLockLease = ({ lockLedger, random }: CoordinationEnvironment): bigint => lockLedger?.nextLease() ?? drawLockLease(random)

/** Returns `name/`, the prefix of all keys in the lock's queue. */
export function queuePrefix(name: BytesLike): Uint8Array {
  const bytes = toBytes(name, 'name')
  const prefix = new Uint8Array(bytes.length + 1)
  prefix.set(bytes)
  prefix[bytes.length] = SLASH
  return prefix
}

/** Waits until this contender is first. If it loses its lease, it joins the end of the queue again. */
export async function waitInQueue(environment: CoordinationEnvironment, prefix: Uint8Array, options: QueueOptions): Promise<QueueEntry> {
  const { clock, random } = environment
  const { ttlMs = DEFAULT_TTL_MS, value = '', waitMs = Number.POSITIVE_INFINITY } = options
  const waiting = new Waiting(clock, 'waiting for the cluster', options)
  try {
    for (let failures = 0; ; failures++) {
      const place = await tryOnce(environment, prefix, { ttlMs, value, waitMs }, waiting)
      if (place !== null) return place
      if (waiting.signal.aborted) throw explained(waiting.error, environment)
      await waiting.pause(Math.min(LONGEST_PAUSE_MS, FIRST_PAUSE_MS * 2 ** failures) * (0.5 + random.next() / 2))
      if (waiting.signal.aborted) throw explained(waiting.error, environment)
    }
  } finally {
    waiting.close()
  }
}

function explained(error: BalsaError, { backend }: CoordinationEnvironment): BalsaError {
  const cause = error.code === 'DEADLINE' ? backend?.obstacle : undefined
  return cause === undefined ? error : new BalsaError('DEADLINE', `${error.message}: ${cause.message}`, { cause, hint: cause.hint })
}

/** Joins the queue once and waits to be first. Returns null if the attempt failed and may be retried. */
async function tryOnce(
  environment: CoordinationEnvironment,
  prefix: Uint8Array,
  { ttlMs, value, waitMs }: { readonly ttlMs: number; readonly value: BytesLike; readonly waitMs: number },
  waiting: Waiting,
): Promise<QueueEntry | null> {
  let lease: KeptLease | null = null
  let place: QueueEntry | null = null
  try {
    const call = waiting.callOptions
    const entered = await enterWithOneCommand(environment, prefix, toBytes(value, 'value'), toNumber(ttlMs, 'ttlMs', 1), call)
    lease = entered?.lease ?? (await KeptLease.grant(environment, ttlMs, { ...call, id: newLockLease(environment) }, prefix))
    const key = queueKey(prefix, lease.id)
    const { createRevision } = entered ?? (await environment.store.put(key, value, { lease: lease.id, ifAbsent: true, ...call }))
    place = { lease, key, createRevision }
    if (entered?.isFirst !== true) await untilFirst(environment, prefix, place, waiting, waitMs)
    // After an outage, the lease may have too little time left for its overdue renewal. The caller would lose the lock at once.
    if (lease.remainingMs <= lease.marginMs && !waiting.isOver) {
      const aborted = new Promise<void>((resolve) => waiting.signal.addEventListener('abort', () => resolve()))
      await Promise.race([lease.confirm(lease.marginMs), aborted])
    }
    if (environment.isClosing) throw new BalsaError('STOPPED', 'the store is closed')
    if (!waiting.isOver && lease.remainingMs > 0) return place
  } catch (error) {
    if (!(error instanceof BalsaError)) throw error
    const refusal = finalRefusalIn(error)
    if (refusal !== null) {
      void lease?.release()
      throw refusal
    }
  }
  if (place !== null && hasWaitedInVain(waiting, waitMs) && (await staysAsFirst(environment, prefix, place)) && place.lease.remainingMs > 0)
    return place
  // Wait briefly for the release, so that a program that exits now leaves no key in the queue. If the cluster does not respond, the key
  // expires with its lease.
  if (lease !== null) await settledWithin(environment.clock, LEAVING_MS, lease.release())
  return null
}

/** Returns the error that ends the wait for good, or null if another attempt may succeed. */
function finalRefusalIn(error: BalsaError): BalsaError | null {
  // Over the etcd API, NO_SPACE arrives as the cause of OUTCOME_UNKNOWN.
  const refusal = error.cause instanceof BalsaError && error.cause.code === 'NO_SPACE' ? error.cause : error
  return FINAL.has(refusal.code) || refusal.family === 'fatal' ? refusal : null
}

const hasWaitedInVain = (waiting: Waiting, waitMs: number): boolean => waitMs > 0 && waiting.isOver && waiting.error.code === 'DEADLINE'

/**
 * Leaves the queue, unless this contender has become first. Returns true if it has. In a long queue the oldest waiter's time ends before it
 * hears of its turn, and then the next one's. If each simply left, nobody would ever get the lock.
 */
async function staysAsFirst({ store }: CoordinationEnvironment, prefix: Uint8Array, { key, createRevision }: QueueEntry): Promise<boolean> {
  const transaction: Transaction = {
    compare: [
      { key, createRevision },
      { key: { prefix }, is: '>', createRevision: createRevision - 1 },
    ],
    failure: [{ type: 'delete', key }],
  }
  // After an error the caller releases its lease, which also leaves the queue.
  const outcome = await store.transaction?.(transaction, { deadlineMs: LEAVING_MS }).catch(() => undefined)
  return outcome?.succeeded === true
}

/**
 * Joins the queue with the single `acquire` command. Returns null on etcd, which lacks that command. The client chooses the
 * lease id, so that it can leave the queue even if it never gets the response.
 */
async function enterWithOneCommand(
  environment: CoordinationEnvironment,
  prefix: Uint8Array,
  value: Uint8Array,
  ttlMs: number,
  call: CallOptions,
): Promise<{ readonly lease: KeptLease; readonly createRevision: number; readonly isFirst: boolean } | null> {
  const { commands, clock } = environment
  if (commands === undefined || commands.isEtcd) return null
  const id = newLockLease(environment)
  const sent = momentOf(environment)
  const keep = (): KeptLease => new KeptLease(environment, id, Math.max(MIN_LEASE_TTL_MS, ttlMs), sent, prefix)
  try {
    const draft = { type: 'acquire', stamp: null, key: prefix, value, ttlMs, lease: id } as const
    const { createRevision, isFirst } = await commands.write('lock', call, acquireResult, () => draft)
    return { lease: keep(), createRevision, isFirst }
  } catch (error) {
    if (error instanceof BalsaError && error.family === 'unknown') await settledWithin(clock, LEAVING_MS, keep().release())
    throw error
  }
}

async function untilFirst(
  environment: CoordinationEnvironment,
  prefix: Uint8Array,
  place: QueueEntry,
  outer: Waiting,
  waitMs: number,
): Promise<void> {
  const waiting = new Waiting(environment.clock, 'waiting in the queue', { signal: outer.signal })
  waiting.endWith(place.lease.signal)
  try {
    for (;;) {
      const { before, revision } = await untilAnswered(() => findPredecessor(environment, prefix, place, waiting.signal))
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

/** Repeats `call` after DEADLINE, so that an outage does not cost the waiter its place. The lease's signal reports a lost place. */
async function untilAnswered<Answer>(call: () => Promise<Answer>): Promise<Answer> {
  for (;;) {
    try {
      return await call()
    } catch (error) {
      if (!(error instanceof BalsaError && error.code === 'DEADLINE')) throw error
    }
  }
}

/** Finds the preceding contender, or null if there is none. Throws LEASE_LOST if this contender's key is gone. */
async function findPredecessor(
  environment: CoordinationEnvironment,
  prefix: Uint8Array,
  { createRevision }: QueueEntry,
  signal: AbortSignal,
): Promise<{ readonly before: KeyValue | null; readonly revision: number }> {
  const newestFirst = { sortBy: 'createRevision', order: 'descending', keysOnly: true, limit: PAGE_KEYS, signal } as const
  let bound = createRevision
  for (;;) {
    const { entries, more, revision } = await environment.store.range({ prefix }, { ...newestFirst, maxCreateRevision: bound })
    if (bound === createRevision && entries[0]?.createRevision !== createRevision)
      throw new BalsaError('LEASE_LOST', 'the place in the queue is gone')
    const before = await firstContender(
      environment,
      prefix,
      entries.filter((entry) => entry.createRevision < createRevision),
      { signal },
    )
    if (before !== undefined) return { before, revision }
    const last = entries.at(-1)
    if (!more || last === undefined) return { before: null, revision }
    bound = last.createRevision - 1
  }
}

/**
 * Returns the first contender among the entries of a keys-only range. From 3.7, etcd omits the leases there, so each key that could be a
 * contender's is read again. One that has been deleted meanwhile counts as a contender, which makes the caller search again.
 */
export async function firstContender(
  { store, commands }: CoordinationEnvironment,
  prefix: Uint8Array,
  entries: readonly KeyValue[],
  options: ReadOptions,
): Promise<KeyValue | undefined> {
  // Only the native protocol has the lock command, and it always carries leases.
  const hasLeases = commands?.isEtcd === false
  for (const entry of entries) {
    if (isContender(prefix, entry)) return entry
    if (hasLeases || entry.lease !== 0n || !/^-?[1-9a-f][0-9a-f]{0,15}$/.test(keyToString(entry.key.subarray(prefix.length)))) continue
    const [whole] = (await store.range(entry.key, options)).entries
    if (whole?.createRevision !== entry.createRevision || isContender(prefix, whole)) return entry
  }
  return undefined
}

/** Whether the key is a contender's: the prefix plus its own lease id. Users' keys and other locks may share the prefix. */
export function isContender(prefix: Uint8Array, { key, lease }: KeyValue): boolean {
  return lease !== 0n && bytesEqual(key, queueKey(prefix, lease))
}

/** Returns when the key is deleted after `revision`. It may also return spuriously, so the caller must check again. */
export async function untilDeleted(
  { store }: CoordinationEnvironment,
  { key }: Pick<KeyValue, 'key'>,
  revision: number,
  signal: AbortSignal,
): Promise<void> {
  try {
    for await (const event of store.watch(key, forLibrary({ fromRevision: revision + 1, only: 'deletes', signal }))) {
      if (event.type === 'delete') return
    }
  } catch (error) {
    // After a compaction, the caller's next read shows whether the key was deleted.
    if (error instanceof BalsaError && (error.code === 'COMPACTED' || error.code === 'ABORTED')) return
    throw error
  }
}
