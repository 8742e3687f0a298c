import { expect, it } from 'vitest'
import { runSeed } from './run-seed.js'

it('queues and schedules survive faults, interrupted cancellations and retried dead letters', async () => {
  const reached = new Set<string>()
  // The faults of these seeds leave time for many calls.
  for (const seed of [1, 2, 6]) {
    const { violation, coverage } = await runSeed(seed, { profile: 'jobs', globals: globalThis })
    expect(violation, `replay: npm run sim -- --profile jobs --seed ${seed}`).toBeNull()
    for (const mark of Object.keys(coverage)) reached.add(mark)
  }
  expect([...reached]).toEqual(expect.arrayContaining(['job cancel interrupted', 'job became a dead letter', 'dead letter retried']))
})
