/** What the adapters for other libraries have in common. */
import { createHash } from 'node:crypto'
import type { Namespace } from '@balsa/kv'
import { MAX_LEASE_TTL_MS } from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import { type AdapterStore, inNamespace, lineFor, promisedNamespace, type WhenOpen } from './promised-store.js'

const MAX_PLAIN_LENGTH = 256

/** One queue for each promise, so that calls keep their order across adapters. */
const lines = new WeakMap<PromiseLike<Namespace>, WhenOpen>()

const isPromise = (store: unknown): store is PromiseLike<Namespace> => typeof (store as PromiseLike<unknown> | null)?.then === 'function'

function checkStore(subject: string, store: Namespace): Namespace {
  if (typeof store?.namespace === 'function') return store
  throw new BalsaError('INVALID', `${subject} must be an open store, or the promise of one`, {
    hint: 'Pass the result of openStore() or connect().',
  })
}

function lineOf(opening: PromiseLike<Namespace>): WhenOpen {
  const line = lines.get(opening) ?? lineFor(opening, (given) => checkStore("an adapter's first argument", given))
  lines.set(opening, line)
  return line
}

/** Returns the adapter's own part of the store. If a promised store fails to open, every call rejects with its error. */
export function adapterNamespace(adapter: string, store: Namespace | PromiseLike<Namespace>, prefix: string): AdapterStore {
  if (isPromise(store)) return promisedNamespace(lineOf(store), prefix)
  return checkStore(`${adapter}: the first argument`, store).namespace(prefix)
}

/** Like `adapterNamespace`, for work of several calls. */
export function whenOpenIn(adapter: string, store: Namespace | PromiseLike<Namespace>, prefix: string): WhenOpen {
  if (isPromise(store)) return prefix === '' ? lineOf(store) : inNamespace(lineOf(store), prefix)
  checkStore(`${adapter}: the first argument`, store)
  // A namespace without a prefix would only copy every key and entry.
  const keys = prefix === '' ? store : store.namespace(prefix)
  return (call) => call(keys)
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
