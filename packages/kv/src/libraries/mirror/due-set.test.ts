import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { DueSet } from './due-set.js'

it('returns all items that are due, and none that is due much later', async () => {
  const step = fc.tuple(fc.nat(20), fc.option(fc.integer({ min: -200, max: 3000 })), fc.nat(300))
  await fc.assert(
    fc.property(fc.array(step, { minLength: 50 }), (steps) => {
      const [set, model] = [new DueSet<number>(), new Map<number, number>()]
      let nowMs = 0
      for (const [item, inMs, passedMs] of steps) {
        model.set(item, nowMs + (inMs ?? Infinity))
        if (inMs === null) set.delete(item)
        else set.set(item, nowMs + inMs)
        nowMs += passedMs
        const due = set.dueAt(nowMs)
        expect([...model].filter(([each, dueMs]) => (due.has(each) ? dueMs > nowMs + 100 : dueMs <= nowMs))).toEqual([])
      }
    }),
  )
})
