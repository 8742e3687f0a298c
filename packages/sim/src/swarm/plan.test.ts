import { describe, expect, it } from 'vitest'
import { drawPlan, type Plan } from './plan.js'

const SEEDS = 1000
const count = (from: number, has: (plan: Plan) => boolean): number =>
  Array.from({ length: SEEDS }, (_, at) => drawPlan(from + at, 'swarm')).filter(has).length

describe.each([1, 1_000_000])('the default seeds from %i', (from) => {
  it('check watches, leases and locks in at least a third of the runs', () => {
    expect(count(from, ({ storeThinkMs }) => storeThinkMs !== undefined)).toBeGreaterThanOrEqual(SEEDS / 3)
  })
})
