import { expect, it } from 'vitest'
import { Turns } from './turns.js'

it('wakes one waiter per iteration, in order, with one deferred callback at a time', async () => {
  const deferred: (() => void)[] = []
  const turns = new Turns({ defer: (callback) => void deferred.push(callback) })
  const had: number[] = []
  for (let at = 0; at < 3; at++) void turns.next().then(() => had.push(at))
  for (let at = 0; at < 3; at++) {
    expect([had.length, deferred.length]).toEqual([at, 1])
    deferred.shift()?.()
    await Promise.resolve()
  }
  expect([had, deferred]).toEqual([[0, 1, 2], []])
})
