import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { Fifo } from './fifo.js'

it('Fifo behaves like an array, even beyond the size at which it compacts itself', async () => {
  const step = fc.oneof(fc.record({ push: fc.nat({ max: 3000 }) }), fc.record({ shift: fc.nat({ max: 3000 }) }))
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 12 }), (steps) => {
      const queue = new Fifo<object>()
      const model: object[] = []
      for (const { push = 0, shift = 0 } of steps as readonly { readonly push?: number; readonly shift?: number }[]) {
        for (let left = push; left > 0; left--) {
          const item = {}
          queue.push(item)
          model.push(item)
        }
        for (let left = shift; left > 0; left--) if (queue.shift() !== model.shift()) throw new Error('another order')
        expect(queue.length).toBe(model.length)
        expect(queue.first).toBe(model[0])
      }
      queue.clear()
      expect([queue.length, queue.first, queue.shift()]).toEqual([0, undefined, undefined])
    }),
  )
})
