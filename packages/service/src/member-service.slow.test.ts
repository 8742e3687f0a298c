import { keyFromString, ROOT } from '@balsa/machine/internal'
import { expect, it } from 'vitest'
import { memberOf } from 'virtual-cluster'
import { ServiceCluster } from './service-cluster.test-support.js'

const PUT = { type: 'put', stamp: null, key: keyFromString('k'), value: keyFromString('v') } as const

it('accepts writes and admin calls on every member without using client ports, and applies a write locally before it resolves', async () => {
  const cluster = await ServiceCluster.start()
  for (const id of [1, 2, 3]) cluster.streams.silence(`client:${id}`)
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

it.each(['leader', 'follower'] as const)('with a witness, commits within an election timeout after the %s has stopped', async (role) => {
  const cluster = new ServiceCluster()
  // The in-memory network has no connections, so the test reports that they close.
  const handlers = cluster.recordTransportHandlers()
  for (const id of [1, 2]) await cluster.open(id, [1, 2])
  await cluster.open(3, [])
  await cluster.run(Promise.all(cluster.members.slice(0, 2).map(({ service }) => service.whenReady())))
  await cluster.run(
    cluster.withRole('leader').replica.changeMembership([{ type: 'add', member: memberOf(3), promote: true, witness: true }]),
  )
  await cluster.clock.advanceAsync(2000)
  const crashed = cluster.withRole(role)
  const survivor = cluster.members.find((member) => member !== crashed && member.replica.id !== 3)
  const startMs = cluster.clock.now()
  void crashed.replica.close({ timeoutMs: 0 })
  await cluster.clock.advanceAsync(5)
  for (const { replica } of cluster.members) handlers[replica.id]?.onPeerState?.(crashed.replica.id, false)
  await cluster.until(() => survivor?.replica.role === 'leader')
  await cluster.run(Promise.resolve(survivor?.service.store.execute(PUT, cluster.deadline)))
  expect(cluster.clock.now() - startMs).toBeLessThan(role === 'leader' ? 200 : 50)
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

it('serves a native client that can reach only a follower', async () => {
  const cluster = await ServiceCluster.start()
  const follower = cluster.withRole('follower')
  for (const { replica } of cluster.members) if (replica !== follower.replica) cluster.streams.silence(`client:${replica.id}`)
  const client = cluster.clientOf(follower)
  for (let count = 1; count <= 3; count++) expect(await cluster.run(client.append('k', 'v'))).toMatchObject({ valueBytes: count })
  expect((await cluster.run(client.admin.members())).members).toHaveLength(3)
})

const INCREMENT = { type: 'increment', stamp: null, key: keyFromString('n'), by: 1, ttlMs: 0 } as const

it.each([false, true])('accepts a write on a non-voting member (witness: %s)', async (witness) => {
  const cluster = await ServiceCluster.start()
  const { service } = await cluster.open(4, [])
  const changes = [{ type: 'add', member: memberOf(4), promote: false, witness }] as const
  await cluster.run(cluster.withRole('follower').service.admin({ type: 'change', changes, force: false }, cluster.deadline))
  await cluster.run(service.whenReady())
  expect(await cluster.run(service.storeFor(null).execute(INCREMENT, cluster.deadline))).toMatchObject({ value: 1 })
})

it('stays at version 8 while an old member remains, whichever member leads, and raises the version after its removal', async () => {
  const cluster = await ServiceCluster.start([8, 9, 9])
  for (const leader of cluster.members) {
    await cluster.lead(leader)
    for (const { service, machine } of cluster.members) {
      expect(await cluster.run(service.store.execute(PUT, cluster.deadline))).toMatchObject({ type: 'written' })
      expect(machine.clusterVersion).toBe(8)
    }
  }
  const { service, machine } = cluster.withRole('leader')
  await cluster.run(service.admin({ type: 'change', changes: [{ type: 'remove', id: memberOf(1).id }], force: false }, cluster.deadline))
  await cluster.clock.until(() => machine.clusterVersion === 9)
  expect(await cluster.run(service.store.execute(INCREMENT, cluster.deadline))).toMatchObject({ value: 1 })
})

it('refuses internal commands and oversized writes before the log', async () => {
  const cluster = await ServiceCluster.start()
  const store = cluster.withRole('follower').service.storeFor(null)
  await expect(store.execute({ type: 'space', full: true }, cluster.deadline)).rejects.toMatchObject({ code: 'INVALID' })
  await expect(store.execute({ ...PUT, value: new Uint8Array(2 ** 21) }, cluster.deadline)).rejects.toMatchObject({ code: 'TOO_LARGE' })
})

it('gives an anonymous client no permissions at a witness, although a witness does not know that authentication is enabled', async () => {
  const cluster = await ServiceCluster.start()
  const leader = cluster.withRole('leader').service
  const { service } = await cluster.open(4, [])
  const changes = [{ type: 'add', member: memberOf(4), promote: false, witness: true }] as const
  await cluster.run(leader.admin({ type: 'change', changes, force: false }, cluster.deadline))
  const setup = [
    { type: 'addUser', user: ROOT, passwordHash: new Uint8Array(0) },
    { type: 'grantRole', user: ROOT, role: ROOT },
    { type: 'enable', secret: new Uint8Array(32) },
  ] as const
  for (const change of setup) await cluster.run(leader.store.execute({ type: 'auth', change }, cluster.deadline))
  await cluster.run(service.whenReady())
  const refused = { code: 'UNAUTHENTICATED' }
  await expect(cluster.run(service.admin({ type: 'transfer', target: null }, cluster.deadline, null))).rejects.toMatchObject(refused)
  expect(await cluster.run(service.storeFor(null).execute(PUT, cluster.deadline))).toMatchObject(refused)
})

it.each(['leader', 'follower'] as const)(
  'applies the retention for a backup on the %s, between two automatic compactions',
  async (role) => {
    const cluster = new ServiceCluster()
    // The leader compacts every six seconds.
    cluster.serviceOptions = () => ({ autoCompaction: { mode: 'periodic', retentionMs: 60_000 } })
    for (const id of [1, 2, 3]) await cluster.open(id, [1, 2, 3])
    await cluster.run(Promise.all(cluster.members.map(({ service }) => service.whenReady())))
    const { service, machine } = cluster.withRole(role)
    while (machine.history.compactedRevision <= 1) {
      await cluster.run(service.store.execute(PUT, cluster.deadline))
      await cluster.clock.advanceAsync(500)
    }
    const { compactedRevision } = machine.history
    await cluster.clock.advanceAsync(5000)
    expect(machine.history.compactedRevision).toBe(compactedRevision)
    await cluster.run(service.applyRetention())
    expect(machine.history.compactedRevision).toBeGreaterThan(compactedRevision)
  },
)
