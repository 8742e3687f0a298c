import { hashKey } from './hash-index.js'

/** Two keys that have the same hash: some 80,000 have to be tried. */
export function collidingKeys(seed: number): readonly [string, string] {
  const seen = new Map<number, string>()
  for (let at = 0; ; at++) {
    const key = Math.imul(at, 0x2545_f491).toString(36)
    const other = seen.get(hashKey(seed, key))
    if (other !== undefined) return [other, key]
    seen.set(hashKey(seed, key), key)
  }
}
