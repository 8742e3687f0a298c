/**
 * Copies of recently read keys, in the application's thread. A copy is never trusted: the member confirms it in each read (see GetsQuery).
 *
 * Copies lie in a ring buffer, where new ones overwrite the oldest. That bounds the memory, and gives the garbage collector no work.
 * A position counts all bytes ever written, so it shows whether its copy has been overwritten.
 */
import { type BatchedGet, type ByteString, KEY_SLOTS, type KeyRecord, slotOf } from '@balsa/machine/internal'

/** The offsets of a copy's fields. The value follows the key. An absent key has version 0. */
const At = { read: 0, liveUntilMs: 8, create: 16, mod: 24, version: 32, lease: 40, keyBytes: 48, valueBytes: 52, key: 56 } as const
const ABSENT: KeyRecord = { createRevision: 0, modRevision: 0, version: 0, lease: 0n, value: new Uint8Array(0) }
/** A copy may take this part of the ring, so that a few large values cannot evict everything. */
const MAX_SHARE = 1 / 64

/** A get, with the position of its key's copy, or 0. */
export interface CachedGet extends BatchedGet {
  readonly position: number
}

export class ValueCache {
  readonly #ring: Uint8Array
  readonly #view: DataView
  /** The position of the latest copy for each key hash. */
  readonly #positions = new Float64Array(KEY_SLOTS)
  #end: number

  constructor(bytes: number) {
    this.#ring = new Uint8Array(bytes)
    this.#view = new DataView(this.#ring.buffer)
    // Start where position 0 counts as overwritten.
    this.#end = 2 * bytes
  }

  find(key: ByteString): CachedGet {
    const position = this.#positions[slotOf(key)] as number
    const at = this.#offsetOf(position)
    if (at < 0 || !this.#hasKey(at, key)) return { key, read: 0, liveUntilMs: 0, position: 0 }
    return { key, read: this.#view.getFloat64(at + At.read), liveUntilMs: this.#view.getFloat64(at + At.liveUntilMs), position }
  }

  /** Returns the record that `read` has confirmed, in bytes of its own. Undefined if the copy was overwritten meanwhile. */
  confirm({ key, position }: CachedGet, read: number): KeyRecord | null | undefined {
    const view = this.#view
    const at = this.#offsetOf(position)
    if (at < 0) return undefined
    view.setFloat64(at + At.read, read)
    const version = view.getFloat64(at + At.version)
    if (version === 0) return null
    const valueAt = at + At.key + key.length
    return {
      createRevision: view.getFloat64(at + At.create),
      modRevision: view.getFloat64(at + At.mod),
      version,
      lease: view.getBigInt64(at + At.lease),
      value: this.#ring.slice(valueAt, valueAt + view.getUint32(at + At.valueBytes)),
    }
  }

  add(key: ByteString, record: KeyRecord | null, read: number, liveUntilMs: number): void {
    const { createRevision, modRevision, version, lease, value } = record ?? ABSENT
    const ring = this.#ring
    const view = this.#view
    const bytes = At.key + key.length + value.length
    if (bytes > ring.length * MAX_SHARE) return
    const room = ring.length - (this.#end % ring.length)
    if (bytes > room) this.#end += room
    const at = this.#end % ring.length
    this.#positions[slotOf(key)] = this.#end
    this.#end += bytes
    view.setFloat64(at + At.read, read)
    view.setFloat64(at + At.liveUntilMs, liveUntilMs)
    view.setFloat64(at + At.create, createRevision)
    view.setFloat64(at + At.mod, modRevision)
    view.setFloat64(at + At.version, version)
    view.setBigInt64(at + At.lease, lease)
    view.setUint32(at + At.keyBytes, key.length)
    view.setUint32(at + At.valueBytes, value.length)
    for (let byte = 0; byte < key.length; byte++) ring[at + At.key + byte] = key.charCodeAt(byte)
    ring.set(value, at + At.key + key.length)
  }

  /** The copy's offset in the ring, or -1 if it has been overwritten. */
  #offsetOf(position: number): number {
    return this.#end - position > this.#ring.length ? -1 : position % this.#ring.length
  }

  #hasKey(at: number, key: ByteString): boolean {
    if (this.#view.getUint32(at + At.keyBytes) !== key.length) return false
    for (let byte = 0; byte < key.length; byte++) if (this.#ring[at + At.key + byte] !== key.charCodeAt(byte)) return false
    return true
  }
}
