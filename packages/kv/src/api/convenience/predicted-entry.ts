/** The entry that a key will have once a pending write succeeds. Its key and value are known, but its revisions and lease are not. */
import { KeyValue } from '../store-types.js'

const UNKNOWN = { createRevision: 0, modRevision: 0, version: 0 }
const listeners = new WeakMap<KeyValue, () => void>()

/** `onMisread` is called if the holder reads a field other than the key and the value. Whatever it computes must then be discarded. */
export function predictedEntry(key: Uint8Array, value: Uint8Array, onMisread: () => void): KeyValue {
  const entry = new Proxy(new KeyValue(key, value, UNKNOWN, 0), {
    get(target, name, receiver): unknown {
      if (name !== 'key' && name !== 'value' && Object.hasOwn(target, name)) onMisread()
      return Reflect.get(target, name, receiver)
    },
  })
  listeners.set(entry, onMisread)
  return entry
}

/** Returns the entry with another key and value. A predicted entry stays predicted. */
export function copyEntry(entry: KeyValue, key: Uint8Array, value: Uint8Array): KeyValue {
  const onMisread = listeners.get(entry)
  return onMisread === undefined ? new KeyValue(key, value, entry, entry.revision, entry.ageMs) : predictedEntry(key, value, onMisread)
}
