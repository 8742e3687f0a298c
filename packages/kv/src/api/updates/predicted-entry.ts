/**
 * The entry that a key will have once a pending write succeeds. Its key and value are known, but its revisions and lease are not yet.
 *
 * Ann's write of 8 to `stock` is in flight, and Bob's function gets a predicted entry. It may use `entry.text()`. If it reads
 * `entry.version`, it gets 0, so the round discards its result, and runs it again when Ann's write has ended.
 */
import { KeyValue } from '../store-types.js'

/** What a predicted entry and its copies share. */
export interface Prediction {
  /** Whether the holder has read a field that was unknown. Whatever it has computed must then be discarded. */
  wasMisread: boolean
  /** The stored entry, once a transaction has confirmed the prediction. A holder that has kept the entry then sees its fields. */
  confirmed: KeyValue | null
}

const UNKNOWN = { createRevision: 0, modRevision: 0, version: 0 }
const predictions = new WeakMap<KeyValue, Prediction>()

export function predictedEntry(key: Uint8Array, value: Uint8Array, prediction: Prediction): KeyValue {
  const entry = new Proxy(new KeyValue(key, value, UNKNOWN, 0), {
    get(target, name, receiver): unknown {
      if (name === 'key' || name === 'value' || !Object.hasOwn(target, name)) return Reflect.get(target, name, receiver)
      prediction.wasMisread ||= prediction.confirmed === null
      return Reflect.get(prediction.confirmed ?? target, name)
    },
  })
  predictions.set(entry, prediction)
  return entry
}

/** Returns the entry with another key and value. A predicted entry stays predicted. */
export function copyEntry(entry: KeyValue, key: Uint8Array, value: Uint8Array): KeyValue {
  const prediction = predictions.get(entry)
  return prediction === undefined ? new KeyValue(key, value, entry, entry.revision, entry.ageMs) : predictedEntry(key, value, prediction)
}
