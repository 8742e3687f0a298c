import { isObject } from '@balsa/node/internal'

/** The most objects to search. An error may refer to a request, and through it to most of the application. */
const MAX_OBJECTS = 10_000

/**
 * Replaces the state views inside a thrown value with copies, and returns the value to throw. A view would show the current state, not the
 * state that the command saw. `copyOf` copies a view, and returns undefined for any other object.
 */
export function detachThrown(thrown: unknown, copyOf: (object: object) => unknown): unknown {
  const holder = { thrown }
  // A work queue: the loop below also visits the objects that it adds.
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
      // Skip `stack`, because reading it would format the stack trace.
      if (key !== 'stack')
        detach(Object.getOwnPropertyDescriptor(object, key)?.value, (value) => Reflect.defineProperty(object, key, { value }))
    }
  }
  return holder.thrown
}
