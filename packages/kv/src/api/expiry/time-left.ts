import { checkCall } from '../calls/call-options.js'
import { toKey } from '../calls/selection.js'
import type { BytesLike, CallOptions, KeyValue } from '../store-types.js'
import { Budget, type MultiStepEnvironment } from '../calls/budget.js'
import type { WithTtl } from '../store.js'

export async function getWithTtl(
  environment: MultiStepEnvironment,
  key: BytesLike,
  options: CallOptions,
): Promise<(KeyValue & WithTtl<Uint8Array>) | null> {
  checkCall('getWithTtl', options)
  const budget = new Budget(environment, 'getWithTtl', options)
  return readWithTtl(environment, toKey(key), () => budget.remaining())
}

export async function readWithTtl(
  { store }: MultiStepEnvironment,
  key: Uint8Array,
  options: () => CallOptions,
): ReturnType<typeof getWithTtl> {
  for (let ended = 0n; ;) {
    const entry = await store.get(key, options())
    if (entry === null) return null
    if (entry.lease === 0n) return Object.assign(entry, { remainingMs: Number.POSITIVE_INFINITY })
    // etcd and cluster version 1 report a lease as gone before they have deleted its keys.
    const lease = entry.lease === ended ? { remainingMs: 0 } : await store.leaseInfo(entry.lease, options())
    if (lease !== null) return Object.assign(entry, { remainingMs: lease.remainingMs })
    // The key has expired or has been replaced since it was read.
    ended = entry.lease
  }
}
