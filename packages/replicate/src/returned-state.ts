import { isDeepStrictEqual } from 'node:util'
import { isRecord } from '@balsa/node/internal'
import { typeOf } from './fields.js'

/** Whether an object that a migration returned was meant to replace `state`. Reports such as `{ changed: 3 }` are not. */
export function isNewState(returned: object, state: object, initial: object, hasChanged: boolean): boolean {
  if (typeOf(returned) !== typeOf(initial)) return false
  if (!isRecord(returned) || !isRecord(initial)) return !hasChanged && !isDeepStrictEqual(returned, state)
  const fits = (key: string): boolean =>
    Object.hasOwn(returned, key) && [initial[key], Reflect.get(state, key)].map(typeOf).includes(typeOf(returned[key]))
  const keys = Object.keys(initial)
  const suppliesField = keys.some((key) => fits(key) && !Object.hasOwn(state, key))
  const stored = keys.filter((key) => Object.hasOwn(state, key) && initial[key] !== null)
  if (!stored.every(fits) || isDeepStrictEqual(returned, state)) return false
  // With a single field, a report can have the state's shape. It is one if the migration worked in place.
  return suppliesField || stored.length > (hasChanged ? 1 : 0)
}
