import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { CallMap } from './call-map.js'

it('CallMap keeps the same entries and order as a Map', async () => {
  const calls = Array.from({ length: 8 }, (_, id) => ({ id }))
  await fc.assert(
    fc.property(fc.array(fc.constantFrom(...calls), { maxLength: 60 }), (toggled) => {
      const [map, model] = [new CallMap<{ id: number }, number>(), new Map<{ id: number }, number>()]
      toggled.forEach((call, step) => {
        expect(map.remove(call)).toBe(model.get(call))
        if (!model.delete(call)) {
          map.add(call, step)
          model.set(call, step)
        }
        const walked = []
        for (let entry = map.first; entry !== null; entry = map.after(entry.key)) walked.push([entry.key, entry.value])
        expect([walked, map.keys(), map.size, map.get(call)]).toEqual([[...model], [...model.keys()], model.size, model.get(call)])
      })
    }),
  )
})
