/** A value that is attached to other code's objects, and that nobody else can see or copy. */
export interface HiddenField<Key extends object, Value> {
  get(key: Key): Value | undefined
  set(key: Key, value: Value): void
}

/** A subclass adds its private fields to the object that this constructor returns. */
// oxlint-disable-next-line typescript/no-extraneous-class
class Existing {
  constructor(object: object) {
    return object
  }
}

/**
 * Replaces a WeakMap that would get an entry in every request. V8's young collections keep the values of such a map alive, and with them
 * all that they refer to. A private field ends with its object.
 */
export function hiddenField<Key extends object, Value>(): HiddenField<Key, Value> {
  const ofSealed = new WeakMap<Key, Value>()
  return class Field extends Existing {
    #value: Value | undefined

    static get(key: Key): Value | undefined {
      return typeof key === 'object' && key !== null && #value in key ? key.#value : ofSealed.get(key)
    }

    static set(key: Key, value: Value): void {
      if (#value in key) key.#value = value
      else if (typeof key === 'object' && Object.isExtensible(key)) new Field(key).#value = value
      else ofSealed.set(key, value)
    }
  }
}
