import { expect, it } from 'vitest'
import { exactSettle } from './exact-settle.js'

it('waits for a long promise chain, even if `settle` is called from its own callback', async () => {
  const settle = exactSettle(globalThis)
  let steps = 0
  const afterChain = (then: () => void) => {
    void (async () => {
      for (let at = 0; at < 1000; at++) steps += await Promise.resolve(1)
    })()
    settle?.(then)
  }
  expect(await new Promise((resolve) => afterChain(() => afterChain(() => resolve(steps))))).toBe(2000)
})

it('is not available without process.nextTick', () => {
  expect(exactSettle({})).toBeUndefined()
})
