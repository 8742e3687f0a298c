import { expect, it, onTestFinished } from 'vitest'
import { testStore } from './index.js'

it("a JSON view's writes keep their order while an asynchronous parser validates or refuses them", async () => {
  const store = await testStore()
  onTestFinished(() => store.close())
  const view = store.json<unknown>(async (value) => {
    if (value === 'slow') await new Promise((resolve) => setImmediate(resolve))
    if (value === 'bad') throw new Error('refused')
    return value
  })
  const writes = [view.put('a', 'slow'), view.put('a', 'bad'), view.put('a', 'fast'), view.put('b', 'slow'), view.delete('b')]
  expect((await Promise.allSettled(writes)).map(({ status }) => status === 'fulfilled')).toEqual([true, false, true, true, true])
  expect([await view.get('a'), await view.get('b')]).toEqual(['fast', undefined])
})
