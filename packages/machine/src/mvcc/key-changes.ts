import type { ByteString } from '../backend/byte-string.js'

export const KEY_SLOTS = 131_072

/** Hashes a key (FNV-1a) to a number below KEY_SLOTS. */
export function slotOf(key: ByteString): number {
  let hash = 0x811c9dc5 | 0
  for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ key.charCodeAt(at), 0x01000193)
  return (hash ^ (hash >>> 15)) & (KEY_SLOTS - 1)
}

/**
 * Tells whether a key may have changed since an earlier read, without reading the tables. Reads are numbered from 1, and each key's hash
 * slot holds the number of the last read before its latest change. The numbers mean nothing on another member or after a restart.
 */
export class KeyChanges {
  /** Null until the first read, so that a member without a value cache pays nothing. */
  #slots: Float64Array | null = null
  #lastRead = 0
  #allChangedAfter = 0

  /** Numbers a read of the committed tables. */
  nextRead(): number {
    this.#slots ??= new Float64Array(KEY_SLOTS)
    return ++this.#lastRead
  }

  changed(key: ByteString): void {
    if (this.#slots !== null) this.#slots[slotOf(key)] = this.#lastRead
  }

  allChanged(): void {
    this.#allChangedAfter = this.#lastRead
  }

  isUnchangedSince(read: number, key: ByteString): boolean {
    return read > this.#allChangedAfter && read > (this.#slots?.[slotOf(key)] ?? read)
  }
}
