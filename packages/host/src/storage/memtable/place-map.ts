import { randomInt } from 'node:crypto'
import type { ByteString } from '@balsa/kv'
import { HashIndex, hashKey } from './hash-index.js'

export const SEED = randomInt(2 ** 30)

/** A put asks each memtable for its key, and then sets it. */
let lastKey: ByteString = ''
let lastHash = hashKey(SEED, lastKey)

function hashOf(key: ByteString): number {
  if (key !== lastKey) lastHash = hashKey(SEED, key)
  lastKey = key
  return lastHash
}

/**
 * Places by key; none is ever removed. Most keys that are asked for are not there. V8's `Map` finds that out by reading other keys, which
 * lie all over the heap.
 */
export class PlaceMap {
  readonly #index: HashIndex
  readonly #keys: ByteString[] = []
  readonly #places: number[] = []

  /** `keys`: so many are likely to come. */
  constructor(keys = 0) {
    this.#index = new HashIndex(keys)
  }

  get size(): number {
    return this.#keys.length
  }

  get(key: ByteString): number | undefined {
    const at = this.#find(key)
    return at < 0 ? undefined : this.#places[at]
  }

  /** Answers the number of the key: they are counted from 0 as they come. */
  set(key: ByteString, place: number): number {
    const at = this.#find(key)
    if (at >= 0) {
      this.#places[at] = place
      return at
    }
    this.#index.add(hashOf(key), this.size)
    this.#places.push(place)
    return this.#keys.push(key) - 1
  }

  keyAt(number: number): ByteString {
    return this.#keys[number] as ByteString
  }

  placeAt(number: number): number {
    return this.#places[number] as number
  }

  #find(key: ByteString): number {
    if (this.size === 0) return -1
    const hash = hashOf(key)
    let at = this.#index.highest(hash, this.size)
    while (at >= 0 && this.#keys[at] !== key) at = this.#index.highest(hash, at)
    return at
  }
}
