/** The keys of a mirror. Every change is synchronous, so a reader sees all of a transaction or none of it. */
import { keyToString } from '@balsa/machine/internal'
import { BalsaError, type Clock } from '@balsa/raft'
import { everyOf, invariant } from '@balsa/util/internal'
import type { KeyValue } from '../../api/store-types.js'
import type { KeyTtl, KeyTtls } from './key-ttls.js'
import type { MirrorChange } from './types.js'
import { isInternal } from '../../api/views/internal-keys.js'

/** The approximate heap overhead of one entry, excluding its key and value. */
const ENTRY_BYTES = 500
const textDecoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Returns a key's lookup name: its text, so that reads by string need no encoding. Non-UTF-8 keys get a lone surrogate as a prefix. */
export function nameOf(key: Uint8Array): string {
  try {
    return textDecoder.decode(key)
  } catch {
    return `\ud800${keyToString(key)}`
  }
}

export const bytesOf = ({ key, value }: KeyValue): number => key.length + value.length + ENTRY_BYTES

export const tooLarge = (maxBytes: number): BalsaError =>
  new BalsaError('TOO_LARGE', `the keys of the mirror take more than ${maxBytes} bytes`, { hint: 'Select fewer keys, or raise maxBytes.' })

/** One version of a key. */
export interface MirroredVersion {
  readonly entry: KeyValue
  readonly ttl: KeyTtl | null
}

/** A put, or a delete if `version` is null. */
export interface Write {
  readonly key: Uint8Array
  readonly version: MirroredVersion | null
}

interface Slot extends MirroredVersion {
  /** The key as a byte string, which sorts in the store's key order. */
  readonly order: string
  /** Whether the last change reported to listeners showed the key as existing. */
  isListed: boolean
  readonly isInternal: boolean
}

/** The changes of one transaction: to all keys, and to those that JSON views list. */
export type MirrorChanges = Record<Scope, MirrorChange[]>
export type Scope = 'all' | 'values'

const isIn = (scope: Scope, key: { readonly isInternal: boolean }): boolean => scope === 'all' || !key.isInternal
const SCOPES = everyOf<Scope>()(['all', 'values'])

export class Contents {
  readonly listeners = new Set<(changes: MirrorChanges) => void>()
  readonly #clock: Clock
  readonly #ttls: KeyTtls
  readonly #maxBytes: number
  readonly #slots = new Map<string, Slot>()
  readonly #leases = new Map<bigint, number>()
  /** The slots in key order; null after a change. */
  #sorted: readonly Slot[] | null = null
  #bytes = 0
  #internalCount = 0
  #revision = 0

  constructor(clock: Clock, ttls: KeyTtls, maxBytes: number) {
    this.#clock = clock
    this.#ttls = ttls
    this.#maxBytes = maxBytes
  }

  /** The store revision that the contents reflect. 0 before the first load. */
  get revision(): number {
    return this.#revision
  }

  /** The number of stored keys, including expired keys that reads hide. */
  get storedCount(): number {
    return this.#slots.size
  }

  size(scope: Scope): number {
    return this.#slots.size - (scope === 'all' ? 0 : this.#internalCount) - this.#ttls.hidden.filter((ttl) => isIn(scope, ttl)).length
  }

  get(name: string): KeyValue | null {
    const slot = this.#slots.get(name)
    return slot !== undefined && this.#isVisible(slot) ? slot.entry : null
  }

  entries(scope: Scope): KeyValue[] {
    this.#sorted ??= [...this.#slots.values()].sort((a, b) => (a.order < b.order ? -1 : 1))
    const nowMs = this.#clock.now()
    return this.#sorted.filter((slot) => isIn(scope, slot) && this.#isVisible(slot, nowMs)).map(({ entry }) => entry)
  }

  hasLease(lease: bigint): boolean {
    return this.#leases.has(lease)
  }

  /** Applies one transaction. With no writes, only advances the revision. Throws TOO_LARGE, after which the mirror must close. */
  apply(revision: number, writes: readonly Write[]): void {
    invariant(revision >= this.#revision, 'a mirror never goes back', { revision, current: this.#revision })
    this.#revision = revision
    const changes: MirrorChanges = { all: [], values: [] }
    for (const { key, version } of writes) {
      const name = nameOf(key)
      const before = this.#remove(name)
      const after = version === null ? undefined : this.#add(name, version)
      for (const scope of SCOPES) {
        const wasListed = before?.isListed === true && isIn(scope, before)
        if (after?.isListed === true && isIn(scope, after)) changes[scope].push({ type: 'put', key, entry: after.entry, revision })
        else if (wasListed) changes[scope].push({ type: 'delete', key, revision })
      }
    }
    if (this.#bytes > this.#maxBytes) throw tooLarge(this.#maxBytes)
    this.#notify(changes)
  }

  /** Replaces the contents with a fresh load, and reports the difference to listeners. */
  replace(revision: number, versions: readonly MirroredVersion[]): void {
    const missing = new Map(this.#slots)
    const writes: Write[] = []
    for (const version of versions) {
      const { key, modRevision } = version.entry
      const name = nameOf(key)
      if (missing.get(name)?.entry.modRevision !== modRevision) writes.push({ key, version })
      missing.delete(name)
    }
    for (const { entry } of missing.values()) writes.push({ key: entry.key, version: null })
    this.apply(revision, writes)
  }

  clear(): void {
    this.listeners.clear()
    for (const name of this.#slots.keys()) this.#remove(name)
  }

  #isVisible({ ttl }: MirroredVersion, nowMs?: number): boolean {
    return ttl === null || (nowMs ?? this.#clock.now()) < ttl.latestMs
  }

  #add(name: string, { entry, ttl }: MirroredVersion): Slot {
    const slot: Slot = {
      entry,
      ttl,
      order: keyToString(entry.key),
      isListed: this.#isVisible({ entry, ttl }),
      isInternal: isInternal(entry),
    }
    this.#slots.set(name, slot)
    this.#count(slot, 1)
    if (ttl === null) return slot
    ttl.isInternal = slot.isInternal
    this.#ttls.track(ttl, () => this.#reportExpiry(slot))
    return slot
  }

  #remove(name: string): Slot | undefined {
    const slot = this.#slots.get(name)
    if (slot === undefined) return undefined
    this.#slots.delete(name)
    this.#count(slot, -1)
    if (slot.ttl !== null) this.#ttls.untrack(slot.ttl)
    return slot
  }

  #count(slot: Slot, sign: 1 | -1): void {
    const { entry } = slot
    if (slot.isInternal) this.#internalCount += sign
    this.#sorted = null
    this.#bytes += sign * bytesOf(entry)
    const keys = (this.#leases.get(entry.lease) ?? 0) + sign
    if (keys === 0) this.#leases.delete(entry.lease)
    else this.#leases.set(entry.lease, keys)
  }

  #reportExpiry(slot: Slot): void {
    if (slot.isListed === this.#isVisible(slot)) return
    slot.isListed = !slot.isListed
    const { entry } = slot
    const change = { key: entry.key, revision: this.#revision }
    const all: MirrorChange[] = [slot.isListed ? { type: 'put', entry, ...change } : { type: 'delete', ...change }]
    this.#notify({ all, values: slot.isInternal ? [] : all })
  }

  #notify(changes: MirrorChanges): void {
    if (changes.all.length === 0) return
    for (const listener of [...this.listeners]) {
      try {
        if (this.listeners.has(listener)) listener(changes)
      } catch (error) {
        // Rethrow the listener's error as an unhandled rejection, so that it neither stops the mirror nor skips other listeners.
        void Promise.resolve().then(() => {
          throw error
        })
      }
    }
  }
}
