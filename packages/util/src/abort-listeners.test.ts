import { getEventListeners } from 'node:events'
import { expect, it } from 'vitest'
import { offAbort, onAbort } from './abort-listeners.js'

it('one abort listener calls every registered callback, and is removed with the last callback', () => {
  const controller = new AbortController()
  const { signal } = controller
  const called: number[] = []
  const callbacks = Array.from({ length: 20 }, (_, at) => () => {
    called.push(at)
    // A callback may unregister others.
    if (at === 3) offAbort(signal, callbacks[4] ?? expect.fail())
  })
  const count = (): number => getEventListeners(signal, 'abort').length
  for (const callback of callbacks) onAbort(signal, callback)
  expect(count()).toBe(1)
  for (const callback of callbacks) offAbort(signal, callback)
  expect(count()).toBe(0)
  for (const callback of callbacks.slice(0, 7)) onAbort(signal, callback)
  offAbort(signal, callbacks[1] ?? expect.fail())
  controller.abort()
  expect(called).toEqual([0, 2, 3, 5, 6])
})
