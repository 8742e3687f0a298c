/**
 * Balsa's own keys: those of queues, schedules, channels, locks and elections. JSON views neither list nor delete them, and the console
 * shows them by their meaning. A view's delete applies these rules in the state machine, so changing them needs a new cluster version.
 *
 * A namespace is any prefix, so every key here is relative to the namespace of the view that looks at it.
 */
import type { ByteString } from '../backend/byte-string.js'
import { isKeyLease, isLockLease } from './lease-ids.js'

/** The keys of a queue are under `JOBS_ROOT` and its name. */
export const JOBS_ROOT = '_jobs/1/'
/** The key of a channel is `CHANNELS_ROOT` and its name. */
export const CHANNELS_ROOT = '_channels/1/'

/** A root that follows a letter or a digit is part of the application's own name, as in `cron_jobs/1/runs/5`. */
const ROOT = new RegExp(`(?<![\\w\\x80-\\uffff])(?:${JOBS_ROOT}(?=[^/]+/)|${CHANNELS_ROOT})`)

export interface LibraryKey {
  /** The nested namespace that the queue or channel is in, or the empty string. */
  readonly namespace: string
  readonly root: string
  /** What follows the root. */
  readonly path: string
}

/** Splits the key of a queue or a channel into its parts. Returns null for any other key. */
export function libraryKeyOf(key: string): LibraryKey | null {
  const match = ROOT.exec(key)
  if (match === null) return null
  const [root] = match
  return { namespace: key.slice(0, match.index), root, path: key.slice(match.index + root.length) }
}

/** Returns null if only the value can tell: see {@link isOwnKey}. */
export function isOwnByMetadata(key: ByteString, lease: bigint): boolean | null {
  if (ROOT.test(key)) return true
  // The key of a lock or an election is named after its lease.
  if (lease === 0n || isKeyLease(lease) || !`/${key}`.endsWith(`/${lease.toString(16)}`)) return false
  return isLockLease(lease) ? true : null
}

/** The locks of etcd's clients have no marked lease. Service registries also name a key after its lease, but their value is JSON. */
export const isOwnKey = (key: ByteString, lease: bigint, readValue: () => Uint8Array): boolean =>
  isOwnByMetadata(key, lease) ?? !isJson(readValue())

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

function isJson(value: Uint8Array): boolean {
  try {
    JSON.parse(decoder.decode(value))
    return true
  } catch {
    return false
  }
}
