/** What the adapters for other libraries have in common. */
import { createHash } from 'node:crypto'
import { MAX_LEASE_TTL_MS, type Namespace } from '@balsa/kv'
import { BalsaError } from '@balsa/raft'

const MAX_PLAIN_LENGTH = 256

/** Returns the adapter's own part of the store. */
export function adapterNamespace(adapter: string, store: Namespace, prefix: string): Namespace {
  if (typeof store?.namespace === 'function') return store.namespace(prefix)
  throw new BalsaError('INVALID', `${adapter}: the first argument must be an open store`, { hint: 'Await openStore() or connect() first.' })
}

export const digestOf = (text: string): string => createHash('sha256').update(text, 'utf16le').digest('base64url')

/** Turns text from a request into a valid key. Empty, long or malformed text is hashed, so that no client can cause an error. */
export function keyOf(text: string): string {
  const isPlain = text !== '' && text.length <= MAX_PLAIN_LENGTH && !/\p{Surrogate}/u.test(text)
  return isPlain ? text : `#${digestOf(text)}`
}

/** Rounds a time up to a valid `ttlMs`. */
export const toTtlMs = (ms: number): number => Math.min(MAX_LEASE_TTL_MS, Math.max(1, Math.ceil(ms)))

export type Callback<Result = void> = (error: Error | null, result?: Result) => void

/** Passes the outcome to a Node.js-style callback, if there is one, and otherwise returns it. */
export function settle<Result>(work: Promise<Result>, callback: Callback<Result> | undefined): Promise<Result | undefined> {
  if (callback === undefined) return work
  const called = work.then(
    (result) => callback(null, result),
    (error: unknown) => callback(error as Error),
  )
  return called.then(() => undefined)
}
