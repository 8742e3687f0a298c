import { expect, it } from 'vitest'
import { Turns } from './turns.js'

it('gives one turn to each who waits, in order, and never waits for more than one itself', async () => {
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
