/** `put` with `ttlMs`: the key gets a lease of its own. This needs nothing beyond etcd's API. */
import { BalsaError } from '@balsa/raft'
import { checkCall } from '../calls/call-options.js'
import { invalid, toBytes, toKey, toNumber } from '../calls/selection.js'
import type { BytesLike, PutOptions, PutResult } from '../key-value-store.js'
import { Budget, type DailyEnvironment, hasCode } from './budget.js'

/** The top 24 bits of the lease ids granted here, so that any client can tell them from leases that an application manages. */
const TAG = 0x74746cn
const TAG_SHIFT = 40n
/** With a longer TTL, the replaced lease is revoked. Otherwise a key that is rewritten often would pile up empty leases. */
const MAX_ORPHAN_TTL_MS = 60_000

export async function expiringPut(
  environment: DailyEnvironment,
  givenKey: BytesLike,
  givenValue: BytesLike,
  options: PutOptions,
): Promise<{ readonly result: PutResult; readonly lease: bigint }> {
  checkCall('put', options)
  const { ttlMs = 0, ...rest } = options
  toNumber(ttlMs, 'ttlMs', 1)
  if (rest.lease !== undefined || rest.keepLease === true) throw invalid('put: ttlMs cannot be combined with lease or keepLease')
  const [key, value] = [toKey(givenKey), toBytes(givenValue, 'value')]
  const budget = new Budget(environment, 'put', options)
  for (;;) {
    const [lease, replaced] = await Promise.all([
      grant(environment, ttlMs, budget),
      ttlMs > MAX_ORPHAN_TTL_MS ? leaseOf(environment, key, budget) : 0n,
    ])
    try {
      const result = await environment.store.put(key, value, { ...rest, ...budget.remaining(), lease })
      void revokeIfEmpty(environment, replaced)
      return { result, lease }
    } catch (error) {
      // The lease expired before the put was applied.
      if (hasCode(error, 'LEASE_NOT_FOUND')) continue
      if (error instanceof BalsaError && error.family === 'refused') void revokeIfEmpty(environment, lease)
      throw error
    }
  }
}

async function grant({ store, random }: DailyEnvironment, ttlMs: number, budget: Budget): Promise<bigint> {
  const bits = (): bigint => BigInt(Math.floor(random.next() * 2 ** 20))
  for (;;) {
    try {
      return (await store.grantLease(ttlMs, { ...budget.remaining(), id: (TAG << TAG_SHIFT) | (bits() << 20n) | bits() })).id
    } catch (error) {
      if (!hasCode(error, 'LEASE_EXISTS', 'OUTCOME_UNKNOWN')) throw error
      // Whatever became of the grant, the key was not written: report the reason as a refusal.
      const { cause } = error as BalsaError
      if (hasCode(cause, 'DEADLINE', 'ABORTED', 'NO_SPACE')) throw cause
      if (cause instanceof BalsaError && hasCode(cause.cause, 'NO_SPACE')) throw cause.cause
      await budget.backOff()
    }
  }
}

async function leaseOf({ store }: DailyEnvironment, key: Uint8Array, budget: Budget): Promise<bigint> {
  return (await store.range(key, { ...budget.remaining(), keysOnly: true })).entries[0]?.lease ?? 0n
}

async function revokeIfEmpty({ store }: DailyEnvironment, lease: bigint): Promise<void> {
  if (lease >> TAG_SHIFT !== TAG) return
  try {
    // The application may have attached other keys to it.
    if ((await store.leaseInfo(lease, { keys: true }))?.keys.length === 0) await store.revokeLease(lease)
  } catch {
    // The lease still expires by itself.
  }
}
