import { keyFromString } from '@balsa/kv'
import { expect, it } from 'vitest'
import { ServiceCluster } from './service-cluster.test-support.js'

const PUT = { type: 'put', stamp: null, key: keyFromString('k'), value: keyFromString('v') } as const

it('takes writes and admin calls at every member, and has applied a write when it resolves', async () => {
  const cluster = await ServiceCluster.start()
  for (const [at, { service, machine }] of cluster.members.entries()) {
    const revision = await cluster.run(
      service
        .storeFor(null)
        .execute(PUT, cluster.deadline)
        .then(() => machine.revision),
    )
    expect(revision).toBe(2 + at)
    const answer = await cluster.run(service.admin({ type: 'members' }, cluster.deadline))
    expect(answer).toMatchObject({ view: { leaderId: cluster.withRole('leader').replica.id } })
  }
})

it('serves the native protocol, and leaves no timer behind', async () => {
  const cluster = await ServiceCluster.start()
  const client = cluster.clientOf(cluster.withRole('follower'))
  await cluster.run(client.put('k', 'v'))
  expect(await cluster.run(client.get('k'))).toMatchObject({ value: PUT.value })
  await cluster.run(client.close())
  for (const { service, replica } of cluster.members) {
    service.close()
    await cluster.run(replica.close())
  }
  await cluster.clock.advanceAsync(10)
  expect(cluster.clock.pending).toBe(0)
})
