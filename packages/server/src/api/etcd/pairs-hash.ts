import { crc32 } from '@balsa/host'
import type { KeyEntry } from '@balsa/machine/internal'

const BATCH_BYTES = 64 * 1024
/** The fixed part of a pair: key and value lengths, revisions, version and lease. */
const NUMBERS_BYTES = 40

/**
 * A CRC-32 of pairs with their revisions and leases, in the order added. Pairs are batched, because a checksum call costs more than copying
 * a small pair.
 */
export class PairsHash {
  readonly #bytes = new Uint8Array(BATCH_BYTES)
  readonly #numbers = new DataView(this.#bytes.buffer)
  #used = 0
  #hash = 0

  add({ key, value, createRevision, modRevision, version, lease }: KeyEntry): void {
    if (this.#used + NUMBERS_BYTES + key.length > BATCH_BYTES) this.#flush()
    const numbers = this.#numbers
    const at = this.#used
    numbers.setUint32(at, key.length)
    numbers.setUint32(at + 4, value.length)
    numbers.setFloat64(at + 8, createRevision)
    numbers.setFloat64(at + 16, modRevision)
    numbers.setFloat64(at + 24, version)
    numbers.setBigInt64(at + 32, lease)
    this.#used = at + NUMBERS_BYTES
    for (let next = 0; next < key.length; next++) this.#bytes[this.#used++] = key.charCodeAt(next)
    this.#addValue(value)
  }

  #addValue(value: Uint8Array): void {
    if (this.#used + value.length > BATCH_BYTES) this.#flush()
    if (value.length > BATCH_BYTES) {
      this.#hash = crc32(value, this.#hash)
      return
    }
    this.#bytes.set(value, this.#used)
    this.#used += value.length
  }

  #flush(): void {
    this.#hash = crc32(this.#bytes.subarray(0, this.#used), this.#hash)
    this.#used = 0
  }

  get value(): number {
    this.#flush()
    return this.#hash >>> 0
  }
}
