/** The calls that say how long a key has left. */
import { BalsaError, messageOf } from '@balsa/raft'
import type { CommandResult } from '../../model/result.js'
import { checkCall } from '../calls/call-options.js'
import { describeValue, invalid, toKey, toNumber } from '../calls/selection.js'
import { unexpectedResponse } from '../calls/transactions.js'
import type { BytesLike, CallOptions, KeyValue } from '../store-types.js'
import { Budget, type ConvenienceEnvironment, hasCode } from './budget.js'
import type { Store, WindowOptions, WithTtl } from './types.js'

export async function getWithTtl(
  environment: ConvenienceEnvironment,
  key: BytesLike,
  options: CallOptions,
): Promise<(KeyValue & WithTtl<Uint8Array>) | null> {
  checkCall('getWithTtl', options)
  return readWithTtl(environment, toKey(key), new Budget(environment, 'getWithTtl', options))
}

async function readWithTtl({ store }: ConvenienceEnvironment, key: Uint8Array, budget: Budget): ReturnType<typeof getWithTtl> {
  for (let ended = 0n; ; ) {
    const entry = await store.get(key, budget.remaining())
    if (entry === null) return null
    if (entry.lease === 0n) return Object.assign(entry, { remainingMs: Number.POSITIVE_INFINITY })
    // etcd and cluster version 1 report a lease as gone before they have deleted its keys.
    const lease = entry.lease === ended ? { remainingMs: 0 } : await store.leaseInfo(entry.lease, budget.remaining())
    if (lease !== null) return Object.assign(entry, { remainingMs: lease.remainingMs })
    // The key has expired or has been replaced since it was read.
    ended = entry.lease
  }
}

/** Implements `increment` with `windowMs`. It is one command from cluster version 6. */
export async function incrementInWindow(
  environment: ConvenienceEnvironment & { readonly store: Pick<Store, 'increment'> },
  givenKey: BytesLike,
  by: number,
  options: WindowOptions,
): Promise<WithTtl<number>> {
  checkCall('increment with windowMs', options)
  if (!Number.isSafeInteger(by)) throw invalid(`increment: the amount must be a safe integer, not ${describeValue(by)}`)
  const { commands, store } = environment
  const [key, ttlMs] = [toKey(givenKey), toNumber(options.windowMs, 'windowMs', 1)]
  const budget = new Budget(environment, 'increment', options)
  if (commands.mayHave('windowCounters')) {
    try {
      const draft = { type: 'increment', stamp: null, key, by, ttlMs, isWindow: true } as const
      return await commands.write('increment', budget.remaining(), windowResult, () => draft)
    } catch (error) {
      // INVALID and TOO_LARGE fall back too, because the plain increment gives a more precise error.
      if (!hasCode(error, 'FEATURE_UNAVAILABLE', 'UNSUPPORTED', 'INVALID', 'TOO_LARGE')) throw error
    }
  }
  const value = await store.increment(key, by, { ...budget.remaining(), ttlMs })
  try {
    return { value, remainingMs: await ensureTtl(environment, key, ttlMs, budget) }
  } catch (cause) {
    // A refusal would tell the caller that nothing was counted.
    throw new BalsaError('OUTCOME_UNKNOWN', `increment: the counter is now ${value}, but its window is unknown: ${messageOf(cause)}`, {
      cause,
    })
  }
}

function windowResult(result: CommandResult): WithTtl<number> {
  if (result.type !== 'incremented' || result.remainingMs === undefined) throw unexpectedResponse(result.type)
  return { value: result.value, remainingMs: result.remainingMs }
}

/** Gives the key a TTL if it has none, and returns the time that it has left. */
async function ensureTtl(environment: ConvenienceEnvironment, key: Uint8Array, ttlMs: number, budget: Budget): Promise<number> {
  for (;;) {
    const entry = await readWithTtl(environment, key, budget)
    if (entry?.lease !== 0n) return entry?.remainingMs ?? 0
    const { succeeded } = await environment.store.transaction(
      {
        compare: [
          { key, createRevision: entry.createRevision },
          { key, lease: 0n },
        ],
        success: [{ type: 'put', key, value: { keep: true }, ttlMs }],
      },
      budget.remaining(),
    )
    if (succeeded) return ttlMs
  }
}
