/** Tells Balsa's own keys from the application's, for the JSON views of a store and of a mirror. */
import { isKeyLease, isLockLease, keyToString } from '@balsa/machine/internal'
import type { KeyValue } from '../store-types.js'

/** The root of the queues or channels of this namespace, or of a nested one. A key such as `cron_jobs/1/runs/5` is the application's. */
const LIBRARY_KEY = /(?:^|[^\w\x80-\xff])_(?:jobs\/1\/[^/]+|channels\/1)\//

/** Whether a key belongs to a queue, a schedule, a channel, a lock or an election. JSON views do not list these. */
export const isInternal = (entry: KeyValue): boolean => isInternalKey(entry) ?? !isJson(entry)

/** Like `isInternal`, for an entry without its value. Returns null if only the value can tell. */
export function isInternalKey(entry: KeyValue): boolean | null {
  const [key, { lease }] = [keyToString(entry.key), entry]
  if (LIBRARY_KEY.test(key)) return true
  if (lease === 0n || isKeyLease(lease) || !`/${key}`.endsWith(`/${lease.toString(16)}`)) return false
  // The locks of other clients have no mark. Service registries also name a key after its lease, so a JSON value stays listed.
  return isLockLease(lease) ? true : null
}

function isJson(entry: KeyValue): boolean {
  try {
    entry.json()
    return true
  } catch {
    return false
  }
}
