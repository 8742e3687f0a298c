import { expect, it } from 'vitest'
import { runSeed } from '../swarm/run-seed.js'

it('hosts keep their groups through faults, moves, restores, deletions and changes of the hosts', async () => {
  const reached = new Set<string>()
  for (const seed of [1, 5, 6]) {
    const { violation, coverage } = await runSeed(seed, { profile: 'groups', globals: globalThis })
    expect(violation, `replay: npm run sim -- --profile groups --replay ${seed}`).toBeNull()
    for (const mark of Object.keys(coverage)) reached.add(mark)
  }
  const wanted = ['group created again', 'group moved', 'group restored', 'host removed', 'host lost its disk']
  expect([...reached]).toEqual(expect.arrayContaining(wanted))
})
