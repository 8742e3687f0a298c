import { describe, expect, it } from 'vitest'
import { forwardingCluster } from './forwarding.test-support.js'
import { bytesOf } from './word-list.test-support.js'

describe('a leader that receives forwarded commands', () => {
  it('refuses them at its limit, and the origin reports that', async () => {
    const { cluster, leader, propose } = await forwardingCluster({ limits: { maxPendingProposals: 1 } })
    const [, forwarded] = await cluster.run(Promise.all([leader.replica.propose(bytesOf('own')), propose('a')]))
    expect([forwarded, leader.machine.words]).toEqual(['OVERLOADED', ['own']])
  })

  it('appends the first command of its term ahead of them', async () => {
    const { cluster, origin, propose } = await forwardingCluster({ firstCommand: ({ index }) => bytesOf(`first@${index}`) })
    await cluster.run(propose('a'))
    expect(origin.machine.words).toEqual(['first@1', 'a'])
  })
})
