import { expect, it } from 'vitest'
import { SITUATIONS } from '../faults/lasting-faults.js'
import { runSeed } from './run-seed.js'

it.each(SITUATIONS.map((situation, at) => [situation, at + 1] as const))(
  'a healthy majority serves beside %j',
  async ({ leader, follower }, seed) => {
    const { violation, coverage } = await runSeed(seed, { profile: 'majority', globals: globalThis })
    expect(violation, `npm run sim -- --profile majority --replay ${seed}`).toBeNull()
    expect(coverage['majority phase']).toBe(1)
    if ((leader ?? follower) !== undefined) expect(coverage['majority replaces a member']).toBe(1)
  },
)
