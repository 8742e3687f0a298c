import { BalsaError, messageOf } from '@balsa/raft'
import { unexpectedResponse } from '../calls/transactions.js'
import { type JsonEvent, keyText, type KeyValue, type WatchEvent } from '../store-types.js'
import { mapIterable } from './map-iterable.js'
import type { JsonStore, Namespace } from './types.js'

const ALL = { prefix: '' }

export function jsonStore<T>(store: Namespace, parse: (value: unknown) => T = (value) => value as T): JsonStore<T> {
  const read = (entry: KeyValue | null): T | undefined => (entry === null ? undefined : parse(entry.json()))
  const eventOf = (event: WatchEvent): JsonEvent<T> => {
    if (event.type === 'progress') throw unexpectedResponse(event.type)
    const change = { key: keyText(event), revision: event.revision }
    return event.type === 'put' ? { type: 'put', ...change, value: parse(event.entry.json()) } : { type: 'delete', ...change }
  }
  return {
    get: async (key, options) => read(await store.get(key, options)),
    getMany: async (keys, options) => (await store.getMany(keys, options)).map(read),
    put: async (key, value, options) => store.put(key, stringify(value), options),
    delete: (selection, options) => store.delete(selection, options),
    touch: (key, ttlMs, options) => store.touch(key, ttlMs, options),
    async update(key, updater, options) {
      let written: T | undefined
      await store.update(key, async (current) => stringify((written = await updater(read(current)))), options)
      return written as T
    },
    entries: (selection = ALL, options = {}) =>
      mapIterable(
        () => store.entries(selection, options),
        (entry) => [entry.keyText(), parse(entry.json())],
      ),
    watch: (selection = ALL, options = {}) => mapIterable(() => store.watch(selection, { ...options, progress: false }), eventOf),
    mirror: async (selection = ALL, options = {}) => (await store.mirror(selection, options)).json(parse),
  }
}

export function stringify(value: unknown): string {
  try {
    const text = JSON.stringify(value, refuseLoss) as string | undefined
    if (text === undefined) throw new Error('it is undefined')
    return text
  } catch (cause) {
    throw new BalsaError('INVALID', `cannot store the value as JSON: ${messageOf(cause)}`, {
      cause,
      hint: 'Use only objects, arrays, strings, finite numbers, booleans and null.',
    })
  }
}

/** A JSON.stringify replacer that throws for values which would be silently dropped, or written as null or {}. */
function refuseLoss(name: string, value: unknown): unknown {
  const kind = Object.prototype.toString.call(value).slice('[object '.length, -1)
  const isLost = typeof value === 'number' ? !Number.isFinite(value) : /^(Map|Set|Promise|Symbol|RegExp|\w*Function)$/.test(kind)
  if (isLost) throw new Error(`${name === '' ? 'it' : JSON.stringify(name)} is ${typeof value === 'number' ? value : `a ${kind}`}`)
  return value
}
