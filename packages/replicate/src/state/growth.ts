import { encodeValue } from '@balsa/node/internal'
import type { Editor } from './editor.js'

const sizeOf = (value: unknown): number => encodeValue(value).length

/** Wraps `inner`, and reports how many encoded bytes each change adds to the state. The number is negative for a removal. */
export function measuring(inner: Editor, onGrowth: (bytes: number) => void): Editor {
  const entryBytes = (container: object, key: unknown): number => {
    if (key === 'length' && Array.isArray(container)) return sizeOf(container)
    return inner.has(container, key) ? sizeOf(key) + sizeOf(inner.get(container, key)) : 0
  }
  return {
    has: (container, key) => inner.has(container, key),
    get: (container, key) => inner.get(container, key),
    set(container, key, value) {
      const before = entryBytes(container, key)
      inner.set(container, key, value)
      onGrowth(entryBytes(container, key) - before)
    },
    delete(container, key) {
      onGrowth(-entryBytes(container, key))
      inner.delete(container, key)
    },
    splice(array, start, count, items) {
      onGrowth(sizeOf(items) - sizeOf(array.slice(start, start + count)))
      inner.splice(array, start, count, items)
    },
    setTime: (date, time) => inner.setTime(date, time),
    write: (bytes, offset, data) => inner.write(bytes, offset, data),
  }
}
