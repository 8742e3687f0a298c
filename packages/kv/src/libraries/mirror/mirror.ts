/** The reads of a mirror, as bytes and as JSON. */
import { type Bounds, boundsOf, type IfJsonChanges, isIn, type JsonOf, keyToString } from '@balsa/machine/internal'
import { BalsaError, type Clock } from '@balsa/raft'
import { checkCall } from '../../api/calls/call-options.js'
import { invalid, toKey } from '../../api/calls/selection.js'
import { type BytesLike, type CallOptions, type JsonEvent, keyText, type KeyValue } from '../../api/store-types.js'
import { type Parser, readerOf } from '../../api/views/parsers.js'
import { type MirrorChanges, nameOf, type Scope } from './contents.js'
import type { Follower } from './follower.js'
import type { JsonMirror, Mirror, MirrorBase, MirrorChange } from './types.js'

const STALE_HINT = 'Check that a majority of the members is running and reachable. Reads resume when the mirror has caught up.'

abstract class MirrorView<Change> implements MirrorBase<Change> {
  protected readonly follower: Follower
  protected readonly clock: Clock
  protected abstract readonly scope: Scope
  readonly #bounds: Bounds

  constructor(follower: Follower, clock: Clock) {
    this.follower = follower
    this.clock = clock
    this.#bounds = boundsOf(follower.range)
  }

  get size(): number {
    this.#requireCurrent()
    return this.follower.contents.size(this.scope)
  }

  get revision(): number {
    return this.follower.contents.revision
  }

  get ageMs(): number {
    return this.clock.now() - this.follower.currentAtMs
  }

  get closed(): Promise<BalsaError | null> {
    return this.follower.closed
  }

  async sync(options: CallOptions = {}): Promise<void> {
    checkCall('sync', options)
    await this.follower.sync(options)
  }

  onChange(listener: (changes: readonly Change[]) => void): () => void {
    if (typeof listener !== 'function') throw invalid(`onChange: the listener must be a function, not ${typeof listener}`)
    if (this.follower.error !== null) throw this.follower.error
    const { listeners } = this.follower.contents
    const mapped = ({ [this.scope]: changes }: MirrorChanges): void => {
      if (changes.length > 0) listener(changes.map((change) => this.changeOf(change)))
    }
    listeners.add(mapped)
    return () => void listeners.delete(mapped)
  }

  async close(): Promise<void> {
    this.follower.close(null)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  protected abstract changeOf(change: MirrorChange): Change

  protected find(key: BytesLike): KeyValue | null {
    this.#requireCurrent()
    const { contents, settings } = this.follower
    const entry = contents.get(typeof key === 'string' ? key : nameOf(toKey(key)))
    if (entry !== null || isIn(this.#bounds, keyToString(settings.prefix?.key(key) ?? toKey(key)))) return entry
    throw new BalsaError('INVALID', `the key ${JSON.stringify(nameOf(toKey(key)))} is outside the selection of the mirror`, {
      hint: 'Pass the whole key, including the selected prefix, or mirror a namespace.',
    })
  }

  protected all(): KeyValue[] {
    this.#requireCurrent()
    return this.follower.contents.entries(this.scope)
  }

  #requireCurrent(): void {
    const { error, contents, requiredRevision, settings } = this.follower
    if (error !== null) throw new BalsaError(error.code, error.message, { cause: error, hint: error.hint })
    if (contents.revision < requiredRevision)
      throw new BalsaError('TOO_STALE', `the mirror lacks this store's write at revision ${requiredRevision}`, { hint: STALE_HINT })
    if (settings.maxStaleMs !== Number.POSITIVE_INFINITY && this.ageMs > settings.maxStaleMs) {
      const message = `the mirror may be ${Math.ceil(this.ageMs)} ms old, and maxStaleMs is ${settings.maxStaleMs}`
      throw new BalsaError('TOO_STALE', message, { hint: STALE_HINT })
    }
  }
}

export class ByteMirror extends MirrorView<MirrorChange> implements Mirror {
  protected readonly scope = 'all'

  get(key: BytesLike): KeyValue | null {
    return this.find(key)
  }

  entries(): KeyValue[] {
    return this.all()
  }

  json<T = unknown>(this: IfJsonChanges<T>, parse?: undefined): JsonMirror<JsonOf<T>> & JsonMirror<T>
  json<T = unknown>(parse?: Parser<T>): JsonMirror<T>
  json<T>(parse?: Parser<T>): JsonMirror<T> {
    return new ParsedMirror(this.follower, this.clock, readerOf('json', parse))
  }

  protected changeOf(change: MirrorChange): MirrorChange {
    return change
  }
}

class ParsedMirror<T> extends MirrorView<JsonEvent<T>> implements JsonMirror<T> {
  protected readonly scope = 'values'
  readonly #parse: (entry: KeyValue) => T
  readonly #values = new WeakMap<KeyValue, { readonly value: T }>()

  constructor(follower: Follower, clock: Clock, parse: (entry: KeyValue) => T) {
    super(follower, clock)
    this.#parse = parse
  }

  get(key: string): T | undefined {
    const entry = this.find(key)
    return entry === null ? undefined : this.#valueOf(entry)
  }

  entries(): [string, T][] {
    return this.all().map((entry) => [entry.keyText(), this.#valueOf(entry)])
  }

  /** Converts a change to a JsonEvent that decodes lazily, so that one bad key or value does not hide the other changes. */
  protected changeOf(change: MirrorChange): JsonEvent<T> {
    const key = { enumerable: true, get: () => keyText(change) }
    const value = change.type === 'put' ? { value: { enumerable: true, get: () => this.#valueOf(change.entry) } } : {}
    return Object.defineProperties({ type: change.type, revision: change.revision }, { key, ...value }) as JsonEvent<T>
  }

  #valueOf(entry: KeyValue): T {
    const parsed = this.#values.getOrInsertComputed(entry, () => ({ value: deepFreeze(this.#parse(entry)) }))
    return parsed.value
  }
}

/** Freezes plain objects and arrays recursively, because all readers share the value. Class instances from `parse` stay mutable. */
function deepFreeze<T>(value: T): T {
  const pending: unknown[] = [value]
  while (pending.length > 0) {
    const item = pending.pop()
    if (typeof item !== 'object' || item === null || Object.isFrozen(item)) continue
    if (!Array.isArray(item) && Object.getPrototypeOf(item) !== Object.prototype) continue
    for (const inner of Object.values(Object.freeze(item))) pending.push(inner)
  }
  return value
}
