import { wireError, YIELDS } from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import { expect, it } from 'vitest'
import { encodeResponse, ScriptedCluster } from './scripted-cluster.test-support.js'

it('the read of an update yields to reservations', async () => {
  const cluster = new ScriptedCluster()
  const leader = cluster.member('a:1')
  const client = cluster.client()
  await cluster.settle(client.update('k', () => ''))
  await cluster.settle(client.updateMany(['k', 'l'], () => ['', '']))
  const modes = leader.requests.flatMap((request) =>
    request.type === 'get' || request.type === 'query' ? [request[YIELDS]?.ifReserved] : [],
  )
  expect(modes).toEqual(['refuse', 'refuse'])
})

it('tells a client of members that are too old to upgrade them', async () => {
  const cluster = new ScriptedCluster()
  const refusal = new BalsaError('VERSION_MISMATCH', 'this member speaks versions 1 to 2 of the client protocol, the client 3 to 3')
  for (const member of cluster.members.values()) member.greeting = encodeResponse({ type: 'error', id: 0, error: wireError(refusal) })
  await expect(cluster.settle(cluster.client().get('k'))).rejects.toMatchObject({
    message: expect.stringContaining('VERSION_MISMATCH'),
    hint: expect.stringContaining('Upgrade the members'),
  })
})
