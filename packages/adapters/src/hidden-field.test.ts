import { expect, it } from 'vitest'
import { hiddenField } from './hidden-field.js'

it.each([
  ['a plain object', {}],
  ['a frozen object', Object.freeze({})],
  ['a proxy', new Proxy({}, {})],
])('keeps a value for %s, which no copy, heir or other field sees', (_, object) => {
  const [field, other] = [hiddenField<object, number>(), hiddenField<object, number>()]
  field.set(object, 1)
  Object.freeze(object)
  field.set(object, 2)
  expect([field.get(object), Reflect.ownKeys(object)]).toEqual([2, []])
  expect([field.get({ ...object }), field.get(Object.create(object)), other.get(object)]).toEqual([undefined, undefined, undefined])
})

it.each([null, undefined, 'text'])('has no value for %o, like a WeakMap', (key) => {
  expect(hiddenField().get(key as never)).toBeUndefined()
})
