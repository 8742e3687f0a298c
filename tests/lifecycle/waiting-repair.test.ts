/** A founder has lost the start of its log. Its peers have joined later, so only their leader can tell it the first membership. */
import { open, readdir } from 'node:fs/promises'
import { openStore, replicate } from 'balsa'
import { expect, it } from 'vitest'
import { nodeSite } from './sites.js'

it.each(['openStore', 'replicate'] as const)('%s names the damaged log of the leader, and its opening times out', async (entryPoint) => {
  const site = await nodeSite(entryPoint)
  const dataDir = site.path('m1')
  const commands = { add: (state: { n: number }) => ++state.n }
  await (await (entryPoint === 'openStore' ? openStore({ dataDir }) : replicate({ dataDir, initial: { n: 0 }, commands }))).close()
  const nodes = await Promise.all([site.start('m1'), site.start('m2', { join: true }), site.start('m3', { join: true })])
  for (const node of nodes) await node.add()
  // `replicate` opens while it is still a learner. Until all three have left the joint configuration, a quorum may need m1.
  const membersWithThreeVoters = () => site.log().match(/"voters":"m\d m\d m\d","outgoing":""/g)
  await expect.poll(membersWithThreeVoters, { timeout: 60_000 }).toHaveLength(3)
  await nodes[0].close()
  await nodes[1].add()
  // The repair causes an election, which either peer may win.
  for (const name of ['m1', 'm2', 'm3']) {
    for (const segment of (await readdir(site.path(name))).filter((file) => file.startsWith('wal-'))) {
      await using file = await open(site.path(name, segment), 'r+')
      // A running member samples the first bytes of a new segment's header and batch, and would rebuild its log if those changed.
      const from = name === 'm1' ? 0 : 544
      await file.write(Buffer.alloc(1024, 1), from, 1024 - from, from)
    }
  }
  await expect(site.start('m1', { openTimeoutMs: 2000 })).rejects.toMatchObject({
    code: 'DEADLINE',
    message: expect.stringMatching(/the leader, member \w+, cannot read the membership at the start of its own log/),
  })
  expect(site.log()).toContain('Restart that leader')
})
