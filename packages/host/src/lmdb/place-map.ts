import { randomInt } from 'node:crypto'
import type { ByteString } from '@balsa/kv'
import { HashIndex, hashKey } from './hash-index.js'

const SEED = randomInt(2 ** 30)

/** A put asks each generation for its key, and then sets it. */
let lastKey: ByteString = ''
let lastHash = hashKey(SEED, lastKey)

function hashOf(key: ByteString): number {
  if (key !== lastKey) lastHash = hashKey(SEED, key)
  lastKey = key
  return lastHash
}

/**
 * Numbers by key; none is ever removed. Most keys that are asked for are not there. V8's `Map` finds that out by reading other keys, which
 * lie all over the heap.
 */
export class PlaceMap {
  readonly #index = new HashIndex()
  readonly #keys: ByteString[] = []
  readonly #places: number[] = []

  get size(): number {
    return this.#keys.length
  }

  get(key: ByteString): number | undefined {
    const at = this.#find(key)
    return at < 0 ? undefined : this.#places[at]
  }

  set(key: ByteString, place: number): void {
    const at = this.#find(key)
    if (at >= 0) {
      this.#places[at] = place
      return
    }
    this.#index.add(hashOf(key), this.size)
    this.#keys.push(key)
    this.#places.push(place)
  }

  #find(key: ByteString): number {
    if (this.size === 0) return -1
    const hash = hashOf(key)
    let at = this.#index.highest(hash, this.size)
    while (at >= 0 && this.#keys[at] !== key) at = this.#index.highest(hash, at)
    return at
  }
}
