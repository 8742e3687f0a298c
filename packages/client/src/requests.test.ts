import { YIELDS } from '@balsa/machine/internal'
import { expect, it } from 'vitest'
import { ScriptedCluster } from './scripted-cluster.test-support.js'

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
