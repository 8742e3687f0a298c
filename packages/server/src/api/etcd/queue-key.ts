/**
 * The wait queue of locks and elections. Each waiter has a key `name/lease`, and the oldest key is the holder. etcd's client-side recipes
 * use the same layout, so both kinds of client interoperate.
 */
import { prefixRange } from '@balsa/kv/internal'
import {
  type Compare,
  keyFromString,
  keyToString,
  type KeyEntry,
  type KeyRange,
  PLAIN_RANGE,
  type RangeRequest,
} from '@balsa/machine/internal'
import type { Caller } from './endpoint.js'
import { etcdError, statusOfCode, statusOfError } from './errors.js'
import { grantDrawn } from './lease-service.js'
import type { EtcdMember } from './member.js'
import { resultOf } from './range.js'

/** A waiter's position in the queue. */
export interface QueuePosition {
  readonly key: Uint8Array
  readonly createRevision: number
  /** The revision at which this call wrote the key. If it is above `createRevision`, an earlier call had already queued this lease. */
  readonly modRevision: number
  readonly lease: bigint
}

/** The TTL of the lease that the server grants if the caller has none. It is never renewed. */
const OWN_LEASE_TTL_MS = 60_000

export const underName = (name: Uint8Array): KeyRange => prefixRange(keyFromString(`${keyToString(name)}/`))

/** Returns the head of the queue, or null. */
export async function firstOf(
  member: EtcdMember,
  name: Uint8Array,
): Promise<{ readonly first: KeyEntry | null; readonly revision: number }> {
  const request: RangeRequest = { ...PLAIN_RANGE, ...underName(name), sortTarget: 'createRevision', limit: 1 }
  const answer = await member.read({ type: 'range', request, maxBytes: Number.POSITIVE_INFINITY }, false)
  return { first: resultOf(answer).entries[0] ?? null, revision: answer.revision }
}

/** Adds the lease's key to the queue. If the key exists, rewrites it, so that an earlier call with this lease can no longer delete it. */
export async function takePlace(
  member: EtcdMember,
  { name, lease: wanted, value }: { readonly name: Uint8Array; readonly lease: bigint; readonly value: Uint8Array },
): Promise<QueuePosition> {
  const lease = wanted === 0n ? (await grantDrawn(member, OWN_LEASE_TTL_MS)).lease : wanted
  const key = keyFromString(`${keyToString(name)}/${lease.toString(16)}`)
  const put = { type: 'put', key, value, lease, previous: false } as const
  const find = { type: 'range', request: { ...PLAIN_RANGE, key, rangeEnd: EMPTY } } as const
  const { succeeded, revision, responses } = await member.repeat(
    {
      type: 'txn',
      stamp: null,
      txn: {
        compares: [isStill(key, 'createRevision', 0)],
        success: [put],
        failure: [find, put],
      },
    },
    'txn',
  )
  if (succeeded) return { key, createRevision: revision, modRevision: revision, lease }
  const [found] = responses ?? []
  const entry = found?.type === 'range' ? found.entries[0] : undefined
  if (entry === undefined) throw statusOfCode('OUTCOME_UNKNOWN', 'the store returned an unexpected result')
  return { key, createRevision: entry.createRevision, modRevision: revision, lease }
}

/**
 * Waits until the place is at the head of the queue, and returns the store's revision at that point. Leaves the queue if the caller cancels
 * or the member stops. Rejects with "lease not found" if the place's key has been deleted.
 */
export async function awaitTurn(member: EtcdMember, name: Uint8Array, place: QueuePosition, caller: Caller): Promise<number> {
  try {
    for (;;) {
      const { before, own, revision } = await lastBefore(member, name, place)
      // Check for cancellation after the read. Otherwise a disconnected caller could hold the lock unknowingly until its lease expires.
      if (caller.cancelled !== null) throw caller.cancelled
      if (!own) throw etcdError('leaseNotFound')
      if (before === null) return revision
      await deletionOf(member, before, revision, caller)
    }
  } catch (error) {
    await leave(member, name, place).catch(() => {})
    throw error
  }
}

/**
 * Removes a failed call's key from the queue, so that it does not block others. If an earlier call created the key and the key is at the
 * head of the queue, it is kept, because that call may already have acquired the lock.
 */
async function leave(member: EtcdMember, name: Uint8Array, place: QueuePosition): Promise<void> {
  const { key, createRevision, modRevision } = place
  // Delete the key only if no later call has rewritten it: that call may have acquired the lock while the current call was stalled.
  const isMine = isStill(key, 'modRevision', modRevision)
  if (modRevision === createRevision) {
    await giveUp(member, place, [isMine])
    return
  }
  const { before } = await lastBefore(member, name, place)
  if (before !== null) await giveUp(member, place, [isMine, isStill(keyFromString(before.key), 'createRevision', before.createRevision)])
}

export const isStill = (key: Uint8Array, target: 'createRevision' | 'modRevision', operand: number): Compare => ({
  key,
  rangeEnd: EMPTY,
  result: 'equal',
  target,
  operand,
})

interface Predecessor {
  readonly before: KeyEntry | null
  readonly own: boolean
  readonly revision: number
}

async function lastBefore(member: EtcdMember, name: Uint8Array, { key, createRevision }: QueuePosition): Promise<Predecessor> {
  const before: RangeRequest = {
    ...PLAIN_RANGE,
    ...underName(name),
    sortTarget: 'createRevision',
    descending: true,
    limit: 1,
    maxCreateRevision: createRevision - 1,
    keysOnly: true,
  }
  const mine: RangeRequest = { ...PLAIN_RANGE, key, rangeEnd: EMPTY, keysOnly: true }
  const found = await member.read({ type: 'range', request: before, maxBytes: Number.POSITIVE_INFINITY }, false)
  const own = await member.read({ type: 'range', request: mine, maxBytes: Number.POSITIVE_INFINITY }, true)
  return {
    before: resultOf(found).entries[0] ?? null,
    own: resultOf(own).entries[0]?.createRevision === createRevision,
    revision: found.revision,
  }
}

/** Resolves when the key is deleted after `revision`, or when its watch ends, for example because of a compaction. */
async function deletionOf(member: EtcdMember, entry: KeyEntry, revision: number, caller: Caller): Promise<void> {
  const key = keyFromString(entry.key)
  const request = { key, rangeEnd: EMPTY, startRevision: revision + 1, previous: false, noPut: true, noDelete: false }
  let poll = (): void => {}
  let offStop = (): void => {}
  let offBehind: (() => void) | undefined
  const watcher = member.store.watches.open(request, () => poll())
  try {
    await new Promise<void>((resolve, reject) => {
      offStop = member.onStop(() => reject(etcdError('stopped')))
      caller.onCancelled(reject)
      offBehind = member.store.onBehind?.((error) => reject(statusOfError(error)))
      poll = () => {
        if (watcher.pull(1) !== null) resolve()
      }
      poll()
    })
  } finally {
    offStop()
    offBehind?.()
    watcher.close()
  }
}

/** Deletes the place's key if the `also` conditions hold. Returns the store's revision. */
export async function giveUp(
  member: EtcdMember,
  { key, createRevision }: Pick<QueuePosition, 'key' | 'createRevision'>,
  also: readonly Compare[] = [],
): Promise<number> {
  const { revision } = await member.repeat(
    {
      type: 'txn',
      stamp: null,
      txn: {
        compares: [isStill(key, 'createRevision', createRevision), ...also],
        success: [{ type: 'delete', key, rangeEnd: EMPTY, previous: false }],
        failure: [],
      },
    },
    'txn',
  )
  return revision
}

const EMPTY = new Uint8Array(0)
