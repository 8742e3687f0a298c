import { expect, it } from 'vitest'
import { Value } from './value.js'

it('calls a listener with the current value, and once for each change', () => {
  const value = new Value(1)
  const heard: number[] = []
  value.watch((now) => heard.push(now))
  value.set(2)
  value.set(2)
  value.set(3)
  expect([heard, value.current]).toEqual([[1, 2, 3], 3])
})
