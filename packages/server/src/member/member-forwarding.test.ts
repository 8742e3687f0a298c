import { connect, createServer, type Server, type Socket } from 'node:net'
import { keyFromString, PLAIN_RANGE, type RangeQuery, type WriteCommand } from '@balsa/kv'
import { afterEach, describe, expect, it } from 'vitest'
import { eventually, MemberCluster } from './member-cluster.test-support.js'
import { freePorts } from '../socket.test-support.js'

const key = keyFromString('k')
const put: WriteCommand = { type: 'put', stamp: null, key, value: keyFromString('v') }
const range = (changes: Partial<RangeQuery['request']>): RangeQuery => ({
  type: 'range',
  request: { ...PLAIN_RANGE, key, rangeEnd: new Uint8Array(1), ...changes },
  maxBytes: 1000,
})

describe('forwarding between real members', () => {
  let cluster: MemberCluster
  afterEach(() => cluster.close())

  it('takes writes and reads on every member, also when the leader has changed', async () => {
    cluster = await MemberCluster.start(3)
    await cluster.ready()
    const untilMs = performance.now() + 20_000
    const follower = cluster.follower()
    const old = cluster.leader()
    await eventually(() => follower.status().leaderAddress !== '')
    expect(await follower.store.execute(put, { untilMs })).toMatchObject({ type: 'written', metadata: { version: 1 } })
    await old.replica.transferLeadership(null)
    for (const [at, { store }] of cluster.members.entries()) {
      await eventually(() => store.status().leaderId !== old.replica.id && store.status().leaderAddress !== '')
      expect(await store.execute(put, { untilMs })).toMatchObject({ type: 'written', metadata: { version: 2 + at } })
      const { answer } = await store.readWithAge(range({}), { consistency: 'linearizable', patient: true, untilMs })
      expect(answer.result).toMatchObject({ count: 1, entries: [{ key: 'k', version: 2 + at }] })
      expect(store.term()).toBeGreaterThan(1)
      expect(store.revision()).toBe(3 + at)
    }
    const refused = await follower.store.execute({ type: 'leaseRevoke', stamp: null, lease: 5n }, { untilMs })
    expect(refused).toEqual({ type: 'refused', code: 'LEASE_NOT_FOUND' })
  })
  it('lets go of a write that a leader was given whose machine is gone, once there is another one', async () => {
    // Each member is reached through a line of its own, which can go silent without being closed.
    const silent = new Set<number>()
    const lines: Server[] = []
    const sockets: Socket[] = []
    const ports = await freePorts(3)
    const line = (at: number): Server =>
      createServer((from) => {
        const [host = '', port = ''] = (cluster.members[at]?.clientAddress ?? '').split(':')
        const to = connect(Number(port), host)
        sockets.push(from, to)
        from.on('data', (data) => silent.has(at) || to.write(data)).on('error', () => undefined)
        to.on('data', (data) => silent.has(at) || from.write(data)).on('error', () => undefined)
      }).listen(ports[at], '127.0.0.1')
    cluster = await MemberCluster.start(3, (at) => ({ advertiseClient: `127.0.0.1:${ports[at]}` }))
    for (const at of [0, 1, 2]) lines.push(line(at))
    await cluster.ready()
    const untilMs = performance.now() + 3_600_000
    const old = cluster.leader()
    const follower = cluster.follower()
    await eventually(() => follower.status().leaderAddress !== '')
    expect(await follower.store.execute(put, { untilMs })).toMatchObject({ type: 'written' })
    silent.add(cluster.members.indexOf(old))
    const lost = follower.store.execute(put, { untilMs })
    while (old.status().role === 'leader') await old.replica.transferLeadership(null).catch(() => undefined)
    await expect(lost).rejects.toThrow(expect.objectContaining({ code: 'OUTCOME_UNKNOWN' }))
    expect(await follower.store.execute(put, { untilMs })).toMatchObject({ type: 'written' })
    for (const socket of sockets) socket.destroy()
    for (const server of lines) server.close()
  })
})
