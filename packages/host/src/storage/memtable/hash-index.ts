import type { ByteString } from '@balsa/kv'

/**
 * 32 bits. With a seed that they do not know, clients cannot choose keys that have the same one. Part of the change buffer's format.
 */
export function hashKey(seed: number, key: ByteString): number {
  let hash = seed
  for (let at = 0; at < key.length; at++) {
    hash = Math.imul(hash ^ key.charCodeAt(at), 0x9e37_79b1)
    hash ^= hash >>> 15
  }
  return hash
}

const FIRST_SLOTS = 8
const MOST_LOAD = 0.625

/**
 * Numbers from 0 on, by hash; none is ever removed. They lie side by side with their hashes (open addressing): the garbage collector has
 * nothing to follow, and what is not there is known from one place of the memory.
 */
export class HashIndex {
  /** Pairs of a hash and a number plus one. */
  #slots: Int32Array
  #size = 0

  /** It has room for so many before it has to grow. */
  constructor(numbers = 0) {
    this.#slots = new Int32Array(2 * 2 ** Math.ceil(Math.log2(Math.max(FIRST_SLOTS, numbers / MOST_LOAD))))
  }

  add(hash: number, number: number): void {
    if (2 * ++this.#size > MOST_LOAD * this.#slots.length) this.#grow()
    this.#insert(hash, number + 1)
  }

  /** The highest number with this hash that is less than `below`; -1 = there is none. */
  highest(hash: number, below: number): number {
    const slots = this.#slots
    const mask = slots.length - 1
    let found = -1
    for (let at = (hash << 1) & mask; slots[at + 1] !== 0; at = (at + 2) & mask) {
      const number = (slots[at + 1] as number) - 1
      if (slots[at] === hash && number < below && number > found) found = number
    }
    return found
  }

  #insert(hash: number, mark: number): void {
    const slots = this.#slots
    const mask = slots.length - 1
    let at = (hash << 1) & mask
    while (slots[at + 1] !== 0) at = (at + 2) & mask
    slots[at] = hash
    slots[at + 1] = mark
  }

  #grow(): void {
    const old = this.#slots
    this.#slots = new Int32Array(2 * old.length)
    for (let at = 0; at < old.length; at += 2) if (old[at + 1] !== 0) this.#insert(old[at] as number, old[at + 1] as number)
  }
}
