import { expect, it } from 'vitest'
import { runSeed } from '../swarm/run-seed.js'

/** Code changes alter what a single seed reaches, so the test tries successive ones. */
const LAST_SEED = 48

it('hosts keep their groups through faults, moves, restores, deletions and changes of the hosts', async () => {
  const missing = new Set([
    'group created again',
    'group moved',
    'group restored',
    'group written on a host without a member',
    'group grown',
    'group shrunk',
    'host drained',
    'hosts rebalanced',
    'host removed',
    'host lost its disk',
    'machine failed in restore',
    'host never started',
    'host returned with an old directory',
    'group forced anew',
  ])
  for (let seed = 1; seed <= LAST_SEED && missing.size > 0; seed++) {
    const { violation, coverage } = await runSeed(seed, { profile: 'groups', globals: globalThis })
    expect(violation, `replay: npm run sim -- --profile groups --replay ${seed}`).toBeNull()
    for (const mark of Object.keys(coverage)) missing.delete(mark)
  }
  expect([...missing]).toEqual([])
})
