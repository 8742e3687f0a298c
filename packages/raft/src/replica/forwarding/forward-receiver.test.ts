import { describe, expect, it } from 'vitest'
import { forwardingCluster } from './forwarding.test-support.js'
import { bytesOf } from '../word-list.test-support.js'

describe('a leader that receives forwarded commands', () => {
  it('a leader at its proposal limit refuses a forwarded command, and the sender reports OVERLOADED', async () => {
    const { cluster, leader, propose } = await forwardingCluster({ limits: { maxPendingProposals: 1 } })
    const [, forwarded] = await cluster.run(Promise.all([leader.replica.propose(bytesOf('own')), propose('a')]))
    expect([forwarded, leader.machine.words]).toEqual(['OVERLOADED', ['own']])
  })

  it('a leader appends its firstCommand ahead of forwarded commands', async () => {
    const { cluster, origin, propose } = await forwardingCluster({ firstCommand: ({ index }) => bytesOf(`first@${index}`) })
    await cluster.run(propose('a'))
    expect(origin.machine.words).toEqual(['first@1', 'a'])
  })
})
