import { Client } from '@balsa/client'
import { crc32, NodeClock, NodeRandom } from '@balsa/host'
import { dialerFor } from '@balsa/host/internal'
import { keyFromString, PLAIN_RANGE, type RangeQuery, type WriteCommand } from '@balsa/machine/internal'
import { freePorts } from 'test-ports'
import { afterEach, describe, expect, it } from 'vitest'
import { eventually, MemberCluster } from './member-cluster.test-support.js'
import type { Member } from './member.js'

/** Long timeouts, which prevent spurious elections on a busy machine. */
const STEADY = { electionTimeoutMs: 2000, heartbeatIntervalMs: 200 }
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

  it('accepts writes and reads on every member, before and after a leader change', async () => {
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

  const post = async ({ clientAddress }: Member, path: string, body: object): Promise<unknown> =>
    (await fetch(`http://${clientAddress}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) })).json()

  it("forwards writes, admin calls and console queries without using another member's client port", async () => {
    const [closed] = await freePorts(1)
    cluster = await MemberCluster.start(3, { ...STEADY, advertiseClient: `127.0.0.1:${closed}` })
    await cluster.ready()
    for (const [at, member] of cluster.members.entries()) {
      expect(await post(member, 'kv/put', { key: 'aw==' })).toMatchObject({ header: { revision: String(2 + 2 * at) } })
      const clock = new NodeClock()
      const ports = { clock, crc32, random: new NodeRandom(), dialer: dialerFor(clock, null) }
      await using client = Client.open({ endpoints: [member.clientAddress], ...ports })
      expect(await client.append('native', 'x')).toMatchObject({ valueBytes: at + 1 })
      expect((await client.admin.members()).members).toHaveLength(3)
      const view: unknown = await (await fetch(`http://${member.clientAddress}/console/cluster`)).json()
      expect(view).toMatchObject({ members: [{ error: null }, { error: null }, { error: null }] })
    }
    // A member that removes itself must still respond to its client, although the leader disconnects it.
    for (const [leaving, left] of [
      [cluster.follower(), 2],
      [cluster.leader(), 1],
    ] as const) {
      const answer = await post(leaving, 'cluster/member/remove', { ID: String(leaving.replica.id) })
      expect(answer).toMatchObject({ members: Array.from({ length: left }, () => ({})) })
    }
  })

  it('causes no ReadIndex round for a put at a follower', async () => {
    cluster = await MemberCluster.start(3, STEADY)
    await cluster.ready()
    const follower = cluster.follower()
    const rounds = (): number => cluster.leader().metrics.messagesReceived.get({ type: 'readIndexRequest' })
    const before = rounds()
    for (let version = 1; version <= 10; version++) {
      await post(follower, 'kv/put', { key: 'aw==' })
      expect(await post(follower, 'kv/range', { key: 'aw==', serializable: true })).toMatchObject({ kvs: [{ version: String(version) }] })
    }
    expect(rounds()).toBe(before)
    await post(follower, 'kv/range', { key: 'aw==' })
    expect(rounds(), 'a linearizable read is counted').toBeGreaterThan(before)
  })
})
