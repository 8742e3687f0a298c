import { MAX_KEY_BYTES } from '@balsa/machine/internal'
import { isSingle, prefixRange, toBytes, toKey, toKeyRange } from '../calls/selection.js'
import {
  type BytesLike,
  KeyValue,
  type Operation,
  type OperationResult,
  type Selection,
  type Transaction,
  type WatchEvent,
} from '../store-types.js'
import { copyEntry } from '../updates/predicted-entry.js'

const isOpenEnd = (end: Uint8Array): boolean => end.length === 1 && end[0] === 0

const absoluteOperations = new WeakSet<Operation>()

/** Marks an operation whose keys are complete, so that no namespace adds its prefix. */
export function absolute(operation: Operation): Operation {
  absoluteOperations.add(operation)
  return operation
}

/** Adds a prefix to the keys of requests, and strips it from the keys of results. */
export class KeyPrefix {
  readonly #bytes: Uint8Array
  readonly #text: string | null
  readonly #end: Uint8Array | null

  constructor(prefix: BytesLike) {
    this.#text = typeof prefix === 'string' ? prefix : null
    this.#bytes = toBytes(prefix, 'prefix')
    const { rangeEnd } = prefixRange(this.#bytes)
    this.#end = isOpenEnd(rangeEnd) ? null : rangeEnd
  }

  join(name: BytesLike): Uint8Array {
    return this.#before(toBytes(name, 'name'))
  }

  #before(bytes: Uint8Array): Uint8Array {
    const joined = new Uint8Array(this.#bytes.length + bytes.length)
    joined.set(this.#bytes)
    joined.set(bytes, this.#bytes.length)
    return joined
  }

  strip(key: Uint8Array): Uint8Array {
    return key.slice(this.#bytes.length)
  }

  key(key: BytesLike): Uint8Array {
    return this.#before(toKey(key))
  }

  /** Like `key`, for a call that takes text too. Text that is a valid key stays text, so that only the store encodes it. */
  keyOrText(key: BytesLike): BytesLike {
    // One UTF-16 code unit takes at most three bytes.
    const isValid = typeof key === 'string' && key !== '' && 3 * key.length <= MAX_KEY_BYTES && key.isWellFormed()
    return isValid && this.#text !== null ? this.#text + key : this.key(key)
  }

  /** Adds the prefix to a selection. The result excludes the key that equals the prefix, whose name in the namespace would be empty. */
  selection(selection: Selection): Selection {
    if (isSingle(selection)) return this.key(selection)
    const { key, rangeEnd } = toKeyRange(selection)
    return { from: this.join(key), to: isOpenEnd(rangeEnd) ? this.#end : this.join(rangeEnd) }
  }

  transaction({ compare = [], success = [], failure = [] }: Transaction): Transaction {
    return {
      compare: compare.map((condition) => ({ ...condition, key: this.selection(condition.key) })),
      success: success.map((operation) => this.#operation(operation)),
      failure: failure.map((operation) => this.#operation(operation)),
    }
  }

  #operation(operation: Operation): Operation {
    if (absoluteOperations.has(operation)) return operation
    if (operation.type === 'transaction') return { type: 'transaction', ...this.transaction(operation) }
    if (operation.type === 'put' || operation.type === 'append') return { ...operation, key: this.key(operation.key) }
    return { ...operation, key: this.selection(operation.key) }
  }

  /** Strips the prefix from the key of a KeyValue. Returns null and plain metadata unchanged. */
  entry<Entry>(entry: Entry): Entry {
    return entry instanceof KeyValue ? (copyEntry(entry, this.strip(entry.key), entry.value) as Entry) : entry
  }

  entries<Result extends { readonly entries: readonly KeyValue[] }>(result: Result): Result {
    return { ...result, entries: result.entries.map((entry) => this.entry(entry)) }
  }

  previous<Result extends { readonly previous: unknown }>(result: Result): Result {
    return { ...result, previous: this.entry(result.previous) }
  }

  results<Outcome extends { readonly results: readonly OperationResult[] }>(outcome: Outcome): Outcome {
    const results = outcome.results.map((result) => {
      if (result.type === 'transaction') return this.results(result)
      return result.type === 'put' ? this.previous(result) : this.entries(result)
    })
    return { ...outcome, results }
  }

  event(event: WatchEvent): WatchEvent {
    if (event.type === 'progress') return event
    const stripped = { ...this.previous(event), key: this.strip(event.key) }
    return stripped.type === 'put' ? { ...stripped, entry: this.entry(stripped.entry) } : stripped
  }

  /** Returns the keys that are inside the prefix, with the prefix stripped. */
  keys(keys: readonly Uint8Array[]): Uint8Array[] {
    const inside = keys.filter((key) => key.length > this.#bytes.length && this.#bytes.every((byte, at) => key[at] === byte))
    return inside.map((key) => this.strip(key))
  }
}
