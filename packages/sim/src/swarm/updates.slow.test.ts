import { expect, it } from 'vitest'
import { runSeed } from './run-seed.js'

const MAX_SEEDS = 10

it('competing updates survive faults, and holders of reservations that die or freeze', async () => {
  const missing = new Set(['busy key updated', 'holder of a reservation killed', 'holder of a reservation frozen'])
  for (let seed = 1; seed <= MAX_SEEDS && missing.size > 0; seed++) {
    const { violation, coverage } = await runSeed(seed, { profile: 'updates', globals: globalThis })
    expect(violation, `replay: npm run sim -- --profile updates --replay ${seed}`).toBeNull()
    for (const mark of Object.keys(coverage)) missing.delete(mark)
  }
  expect([...missing]).toEqual([])
})
