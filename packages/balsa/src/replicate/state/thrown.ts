import { isObject } from '../values.js'

/** Bounds the search: an error may refer to a request, and through it to most of the application. */
const MAX_OBJECTS = 10_000

/**
 * Replaces the views that an error holds with copies. A view would show the state when the caller reads it, not as the command saw it.
 * `copyOf` returns undefined for any other object. Returns the value to throw.
 */
export function detachThrown(thrown: unknown, copyOf: (object: object) => unknown): unknown {
  const holder = { thrown }
  // The set grows during the loop.
  const pending = new Set<object>([holder])
  const detach = (value: unknown, replace: (copy: unknown) => unknown): void => {
    if (!isObject(value) || pending.has(value)) return
    const copy = copyOf(value)
    if (copy !== undefined) replace(copy)
    else if (pending.size < MAX_OBJECTS && !ArrayBuffer.isView(value)) pending.add(value)
  }
  for (const object of pending) {
    if (object instanceof Map) for (const [key, value] of object) detach(value, (copy) => object.set(key, copy))
    for (const key of Reflect.ownKeys(object)) {
      // Reading `stack` would format it.
      if (key !== 'stack')
        detach(Object.getOwnPropertyDescriptor(object, key)?.value, (value) => Reflect.defineProperty(object, key, { value }))
    }
  }
  return holder.thrown
}
