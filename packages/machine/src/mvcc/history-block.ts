/**
 * A history block is a sequence of events:
 *
 *     event    varint revision - the block's revision | varint place in the revision | u8 flags | varint length, key |
 *              [varint length, superseded record]
 *     flags    1 deletion, 2 the superseded record follows, 4 indexed in `past`, 8 indexed in `chains`,
 *              16 the superseded record was compacted, 32 the deleted key had a TTL that had not run out (from cluster version 5)
 */
import { invariant } from '@balsa/util/internal'
import { type ByteString, keyToString } from '../backend/byte-string.js'
import { revisionOf } from './table-keys.js'

export const EventFlag = { deletion: 1, superseding: 2, inPast: 4, inChains: 8, forgotten: 16, unexpired: 32 } as const
export const KNOWN_FLAGS = 63

/** A cursor over the events of one block. Its fields describe the event that `next` has reached. */
export class HistoryBlock {
  readonly key: ByteString
  readonly #bytes: Uint8Array
  readonly #firstRevision: number
  #at = 0
  #keyAt = 0
  #keyEnd = 0
  #recordAt = 0
  #flagsAt = 0
  revision = 0
  place = 0
  flags = 0

  constructor(key: ByteString, bytes: Uint8Array) {
    this.key = key
    this.#bytes = bytes
    this.#firstRevision = revisionOf(key)
  }

  get length(): number {
    return this.#bytes.length
  }

  /** Advances to the next event. Returns false at the end. */
  next(): boolean {
    if (this.#at >= this.#bytes.length) return false
    this.revision = this.#firstRevision + this.#varint()
    this.place = this.#varint()
    this.#flagsAt = this.#at
    this.flags = this.#bytes[this.#at++] as number
    const keyBytes = this.#varint()
    this.#keyAt = this.#at
    this.#keyEnd = this.#at + keyBytes
    this.#at = this.#keyEnd
    if ((this.flags & EventFlag.superseding) === 0) return true
    const recordBytes = this.#varint()
    this.#recordAt = this.#at
    this.#at += recordBytes
    return true
  }

  rewind(): void {
    this.#at = 0
  }

  get name(): ByteString {
    return keyToString(this.#bytes.subarray(this.#keyAt, this.#keyEnd))
  }

  get isDeletion(): boolean {
    return (this.flags & EventFlag.deletion) !== 0
  }

  isOf(name: ByteString): boolean {
    if (this.#keyEnd - this.#keyAt !== name.length) return false
    for (let at = 0; at < name.length; at++) if (this.#bytes[this.#keyAt + at] !== name.charCodeAt(at)) return false
    return true
  }

  /** The record that this event wrote. The key's next event stores it as superseded, so this is undefined unless that is in this block. */
  get writtenHere(): Uint8Array | undefined {
    const name = this.name
    const ahead = new HistoryBlock(this.key, this.#bytes)
    ahead.#at = this.#at
    while (ahead.next()) if (ahead.isOf(name)) return ahead.superseded
    return undefined
  }

  /** The record that this event superseded, or undefined if it has none. The store owns the bytes. */
  get superseded(): Uint8Array | undefined {
    return (this.flags & EventFlag.superseding) === 0 ? undefined : this.#bytes.subarray(this.#recordAt, this.#at)
  }

  get supersededBytes(): number {
    return (this.flags & EventFlag.superseding) === 0 ? 0 : this.#at - this.#recordAt
  }

  /**
   * Returns the block without the records superseded at or before `revision`, which are no longer readable. Returns the same array if there
   * are none.
   */
  without(revision: number): Uint8Array {
    const bytes = this.#bytes.slice()
    let length = 0
    this.rewind()
    for (let from = 0; this.next(); from = this.#at) {
      const isForgotten = this.revision <= revision && this.superseded !== undefined
      const to = isForgotten ? this.#keyEnd : this.#at
      bytes.copyWithin(length, from, to)
      // The copy moves bytes towards the start, so the events that are still to be read stay intact.
      if (isForgotten)
        bytes[length + this.#flagsAt - from] = (this.flags & ~(EventFlag.superseding | EventFlag.inChains)) | EventFlag.forgotten
      length += to - from
    }
    return length === this.#bytes.length ? this.#bytes : bytes.slice(0, length)
  }

  #varint(): number {
    let value = 0
    for (let factor = 1; ; factor *= 128) {
      const byte = this.#bytes[this.#at++]
      invariant(byte !== undefined, 'a history block is complete')
      if (byte < 0x80) return value + byte * factor
      value += (byte & 0x7f) * factor
    }
  }
}
