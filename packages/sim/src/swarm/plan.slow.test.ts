import { describe, expect, it } from 'vitest'
import { RECREATIONS } from '../faults/recreate.js'
import { drawPlan, type Plan } from './plan.js'

const SEEDS = 1000
const count = (from: number, has: (plan: Plan) => boolean): number =>
  Array.from({ length: SEEDS }, (_, at) => drawPlan(from + at, 'swarm')).filter(has).length

it('enlarges the messages of a plan that could not carry its keep-alives', () => {
  const { core, workload } = drawPlan(7_002_447, 'swarm')
  expect({ ...workload, ...core }).toMatchObject({ clients: 20, sessionTtlMs: 1000, appendIntervalMs: 20, maxEntriesPerMessage: 3 })
})

describe.each([1, 1_000_000])('the default seeds from %i', (from) => {
  it('at least a third of the plans check watches, leases and locks', () => {
    expect(count(from, ({ storeThinkMs }) => storeThinkMs !== undefined)).toBeGreaterThanOrEqual(SEEDS / 3)
  })

  it('enough plans enable authentication, mix cluster versions, and use each kind of cluster re-creation', () => {
    expect(count(from, ({ service }) => service?.access === true)).toBeGreaterThan(SEEDS / 10)
    expect(count(from, ({ service }) => service?.upgrade === true)).toBeGreaterThan(SEEDS / 20)
    for (const kind of RECREATIONS) expect(count(from, ({ service }) => service?.recreation === kind)).toBeGreaterThan(SEEDS / 100)
  })
})
