import { type AuthChange, OPEN_LEASES } from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import { holdSyncs } from 'virtual-cluster'
import { describe, expect, it, vi } from 'vitest'
import { ServiceCluster, type TestMember } from '../service-cluster.test-support.js'
import type { ClientCommand } from './member-store.js'

const TTL_MS = 6000
const LEASE = 1n
const KEY = Uint8Array.of(1)
/** What an election and the messages around it take here. */
const ELECTION_MS = 2500

/** A cluster with one lease, and what its holder was told. */
class Scene {
  readonly cluster: ServiceCluster
  toldUntilMs = 0

  constructor(cluster: ServiceCluster) {
    this.cluster = cluster
  }

  static async start(): Promise<Scene> {
    const scene = new Scene(await ServiceCluster.start())
    await scene.cluster.clock.advanceAsync(1000)
    await scene.execute({ type: 'leaseGrant', stamp: null, lease: LEASE, ttlMs: TTL_MS })
    return scene
  }

  get leader(): TestMember {
    return this.cluster.withRole('leader')
  }

  get follower(): TestMember {
    return this.cluster.withRole('follower')
  }

  get entries(): number {
    return this.leader.replica.status().lastIndex
  }

  execute(command: ClientCommand, member = this.leader) {
    return this.cluster.run(member.service.store.execute(command, this.cluster.deadline))
  }

  /** Returns the confirmed TTL, or the code of the refusal. */
  async renew(member = this.leader, more: { user?: string } = {}): Promise<number | string> {
    const sentMs = this.cluster.clock.now()
    const result = await this.execute({ type: 'leaseKeepAlive', stamp: null, lease: LEASE, ...more }, member)
    if (result.type !== 'leaseKept') return result.type === 'refused' ? result.code : result.type
    if (result.ttlMs > 0) this.toldUntilMs = sentMs + result.ttlMs
    return result.ttlMs
  }

  /** Renews once a second. By default that lasts longer than the TTL. */
  async hold(member = this.leader, seconds = 8): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      await this.cluster.clock.advanceAsync(1000)
      expect(await this.renew(member)).toBe(TTL_MS)
    }
  }

  /** Waits until one of the members has ended the lease, and returns how much later than its holder was told. */
  async lateMs(members = this.cluster.members, lease = LEASE): Promise<number> {
    await this.cluster.until(() => members.some(({ machine }) => machine[OPEN_LEASES].deadlineOf(lease) === null), 60_000)
    return this.cluster.clock.now() - this.toldUntilMs
  }

  async expectEndWithin(mostMs: number, members = this.cluster.members): Promise<void> {
    const lateMs = await this.lateMs(members)
    expect(lateMs).toBeGreaterThanOrEqual(0)
    expect(lateMs).toBeLessThan(mostMs)
  }

  /** Cuts the leader off, and returns the other members once one of them leads. */
  async failOver(): Promise<TestMember[]> {
    const { leader, cluster } = this
    const others = cluster.members.filter((member) => member !== leader)
    cluster.network.isolate(leader.replica.id)
    await cluster.until(() => others.some(({ replica }) => replica.role === 'leader'))
    return others
  }
}

describe('renewals', () => {
  it.each(['leader', 'follower'] as const)('need no log entry on the %s, and the lease ends on time after the last', async (role) => {
    const scene = await Scene.start()
    await scene.hold(scene[role], 1)
    const before = scene.entries
    await scene.hold(scene[role], 20)
    expect(scene.entries - before).toBe(0)
    await scene.expectEndWithin(50)
  })

  it('with long pauses share log entries, and each gets its own result', async () => {
    const scene = await Scene.start()
    const { cluster } = scene
    const all = (commandOf: (lease: bigint) => ClientCommand, length: number) =>
      cluster.run(
        Promise.all(Array.from({ length }, (_, at) => scene.follower.service.store.execute(commandOf(BigInt(10 + at)), cluster.deadline))),
      )
    await all((lease) => ({ type: 'leaseGrant', stamp: null, lease, ttlMs: 9000 + Number(lease) }), 600)
    await cluster.clock.advanceAsync(3000)
    const before = scene.entries
    const results = await all((lease) => ({ type: 'leaseKeepAlive', stamp: null, lease }), 601)
    expect(results).toMatchObject(results.map((_, at) => ({ lease: BigInt(10 + at), ttlMs: at < 600 ? 9010 + at : 0 })))
    expect(scene.entries - before).toBe(3)
    expect(scene.leader.machine[OPEN_LEASES].loggedSince(0)).toEqual([])
  })

  it('show in the remaining time on every member', async () => {
    const scene = await Scene.start()
    const { cluster } = scene
    await scene.hold()
    for (const { service } of cluster.members) {
      await cluster.clock.advanceAsync(300)
      const options = { consistency: 'linearizable', ...cluster.deadline } as const
      const one = await cluster.run(service.store.readWithAge({ type: 'lease', lease: LEASE, withKeys: false, keysFrom: '' }, options))
      const many = await cluster.run(service.store.readWithAge({ type: 'leaseTimes', leases: [7n, LEASE] }, options))
      const remainingMs = expect.closeTo(scene.toldUntilMs - cluster.clock.now(), -2)
      expect(one.answer.lease).toMatchObject({ remainingMs })
      expect(many.answer.remainingMs).toEqual([null, remainingMs])
    }
  })

  it('fail once the lease is revoked, even on a member that has not applied that', async () => {
    const scene = await Scene.start()
    const { cluster, follower } = scene
    await scene.hold(follower)
    const racing = follower.service.store.execute({ type: 'leaseKeepAlive', stamp: null, lease: LEASE }, cluster.deadline)
    await scene.execute({ type: 'leaseRevoke', stamp: null, lease: LEASE })
    expect(await scene.renew(follower)).toBe(0)
    await cluster.run(racing)
    await cluster.clock.advanceAsync(3000)
    expect(scene.leader.machine[OPEN_LEASES].deadlineOf(LEASE)).toBeNull()
  })

  it('keep their promise at any moment around the closing and the expiry', async () => {
    const scene = await Scene.start()
    for (let pauseMs = 1480; pauseMs < 1720; pauseMs += 3) {
      await scene.hold(scene.follower, 2)
      await scene.cluster.clock.advanceAsync(pauseMs)
      expect(await scene.renew(scene.follower)).toBe(TTL_MS)
    }
    await scene.cluster.clock.advanceAsync(TTL_MS - 40)
    expect(await scene.renew()).toBe(TTL_MS)
    await scene.hold()
    await scene.cluster.clock.advanceAsync(TTL_MS + 1)
    expect(await scene.renew()).toBe(0)
  })

  it('need write permission on the keys, with or without the log', async () => {
    const scene = await Scene.start()
    const put = { type: 'put', key: KEY, value: KEY, lease: LEASE, previous: false } as const
    await scene.execute({ type: 'txn', stamp: null, txn: { compares: [], success: [put], failure: [] } })
    const changes: AuthChange[] = [
      { type: 'addUser', user: 'root', passwordHash: KEY },
      { type: 'grantRole', user: 'root', role: 'root' },
      { type: 'addUser', user: 'ann', passwordHash: KEY },
      { type: 'enable', secret: new Uint8Array(32) },
    ]
    for (const change of changes) await scene.execute({ type: 'auth', change })
    await scene.cluster.clock.advanceAsync(100)
    expect(await scene.renew(scene.follower, { user: 'ann' })).toBe('PERMISSION_DENIED')
    await scene.hold()
    await scene.cluster.clock.advanceAsync(500)
    expect(await scene.renew(scene.follower, { user: 'ann' })).toBe('PERMISSION_DENIED')
    await scene.expectEndWithin(50)
  })
})

describe('with a round trip of most of an election timeout', () => {
  const ROUND_TRIP_MS = 200

  async function distantScene(): Promise<Scene> {
    const scene = await Scene.start()
    const { network } = scene.cluster
    await scene.hold(scene.follower, 2)
    network.conditions = { ...network.conditions, minDelayMs: ROUND_TRIP_MS / 2, maxDelayMs: ROUND_TRIP_MS / 2 }
    await scene.hold(scene.follower, 2)
    return scene
  }

  it('a follower renews an open lease in two round trips, as through the log', async () => {
    const scene = await distantScene()
    const { cluster, follower } = scene
    const renewal = { type: 'leaseKeepAlive', stamp: null, lease: LEASE } as const
    const result = await cluster.run(follower.service.store.execute(renewal, { untilMs: cluster.clock.now() + 2.5 * ROUND_TRIP_MS }))
    expect(result).toMatchObject({ type: 'leaseKept', ttlMs: TTL_MS })
  })

  it('a follower reports the remaining time of an open lease', async () => {
    const { cluster, follower } = await distantScene()
    const query = { type: 'lease', lease: LEASE, withKeys: false, keysFrom: '' } as const
    const { answer } = await cluster.run(follower.service.store.readWithAge(query, { consistency: 'linearizable', ...cluster.deadline }))
    expect(answer.lease?.remainingMs).toBeGreaterThan(TTL_MS - 1500)
  })
})

describe('an open lease', () => {
  it.each(['has a stalled disk', 'receives no entries'])('is lost by a program whose member %s', async (fault) => {
    const scene = await Scene.start()
    const { cluster, follower, leader } = scene
    const lease = await cluster.run(cluster.storeOn(follower).lease(3000))
    await cluster.clock.advanceAsync(2500)
    expect(leader.machine[OPEN_LEASES].get(lease.id)).not.toBeNull()
    if (fault === 'has a stalled disk') holdSyncs(follower)
    else cluster.network.addFilter(({ to, lane }) => to !== follower.replica.id || lane !== 'append')
    // A stalled follower applies entries from memory until the leader's window of unacknowledged ones is full.
    for (let count = 0; count < 100; count++) await scene.execute({ type: 'put', stamp: null, key: KEY, value: KEY })
    await cluster.until(() => leader.machine[OPEN_LEASES].deadlineOf(lease.id) === null, 15_000)
    expect(lease.signal.aborted).toBe(true)
  })

  it('outlasts a failover, by less than two seconds more than the election', async () => {
    const scene = await Scene.start()
    await scene.hold()
    await scene.cluster.clock.advanceAsync(1400)
    await scene.execute({ type: 'put', stamp: null, key: KEY, value: KEY })
    const failedMs = scene.cluster.clock.now()
    const others = await scene.failOver()
    await scene.expectEndWithin(scene.cluster.clock.now() - failedMs + 2000, others)
  })

  it('is not renewed by a leader that is cut off', async () => {
    const scene = await Scene.start()
    const { leader, cluster } = scene
    await scene.hold()
    cluster.network.isolate(leader.replica.id)
    await expect(scene.renew(leader)).rejects.toBeInstanceOf(BalsaError)
  })

  it('is renewed through a follower while the leader is silent', async () => {
    const scene = await Scene.start()
    const { follower, cluster } = scene
    await scene.hold(follower)
    cluster.network.isolate(scene.leader.replica.id)
    await scene.renew(follower).catch(() => undefined)
    expect(await scene.renew(follower)).toBe(TTL_MS)
  })

  it('is extended only by the first of many handovers', async () => {
    const scene = await Scene.start()
    await scene.hold()
    const deadlines = new Set<number | null>()
    for (let count = 0; count < 10; count++) {
      await scene.cluster.lead(scene.follower)
      await scene.execute({ type: 'put', stamp: null, key: KEY, value: KEY })
      deadlines.add(scene.leader.machine[OPEN_LEASES].deadlineOf(LEASE))
    }
    expect(deadlines.size).toBe(1)
    await scene.expectEndWithin(500)
  })

  it('survives leaders that last too briefly to close it', async () => {
    const scene = await Scene.start()
    const { cluster } = scene
    await scene.hold()
    for (let count = 0; count < 10; count++) {
      const { replica } = scene.follower
      await cluster.run(scene.leader.replica.transferLeadership(replica.id))
      await cluster.until(() => replica.role === 'leader')
    }
    await scene.expectEndWithin(500)
  })

  it('survives a restart of its leader', async () => {
    const scene = await Scene.start()
    const { leader, cluster } = scene
    await scene.hold()
    const others = cluster.members.filter((member) => member !== leader)
    await cluster.stop(leader)
    await cluster.open(leader.replica.id, [1, 2, 3], undefined, leader.fileSystem)
    await scene.expectEndWithin(ELECTION_MS, others)
  })

  it('survives the crash of a single node', async () => {
    const before = new Scene(new ServiceCluster())
    const member = await before.cluster.open(1, [1])
    await before.cluster.clock.advanceAsync(2000)
    await before.execute({ type: 'leaseGrant', stamp: null, lease: LEASE, ttlMs: 60_000 })
    for (let second = 0; second < 70; second++) {
      await before.cluster.clock.advanceAsync(1000)
      await before.renew()
    }
    const after = new Scene(new ServiceCluster())
    after.toldUntilMs = after.cluster.clock.now() + 60_000
    const disk = member.fileSystem.fork()
    disk.crash()
    const { service } = await after.cluster.open(1, [1], undefined, disk)
    await after.cluster.run(service.whenReady())
    await after.cluster.clock.advanceAsync(59_000)
    await after.expectEndWithin(ELECTION_MS)
  })

  it('is renewed while all disks stall, and ends on time although it was closed late', async () => {
    const scene = await Scene.start()
    await scene.hold()
    const release = holdSyncs(...scene.cluster.members)
    await scene.hold(scene.leader, 1)
    await scene.cluster.clock.advanceAsync(3000)
    release()
    await scene.expectEndWithin(50)
  })

  it('is closed with its true deadline once a full disk has room', async () => {
    const scene = await Scene.start()
    await scene.hold()
    const propose = vi.spyOn(scene.leader.replica, 'propose').mockRejectedValue(new BalsaError('NO_SPACE', 'the disk is full'))
    await scene.hold()
    await scene.cluster.clock.advanceAsync(3000)
    propose.mockRestore()
    await scene.expectEndWithin(50)
  })

  it('is not revived by a leader that was frozen for longer than the TTL', async () => {
    const scene = new Scene(new ServiceCluster())
    const { clock } = scene.cluster
    await scene.cluster.open(1, [1])
    await clock.advanceAsync(2000)
    await scene.execute({ type: 'leaseGrant', stamp: null, lease: LEASE, ttlMs: TTL_MS })
    await scene.hold()
    const now = clock.now.bind(clock)
    vi.spyOn(clock, 'now').mockImplementation(() => now() + TTL_MS + 1)
    expect(await scene.renew()).toBe(0)
  })

  it('keeps the time in the log, so that a failover does not extend another lease', async () => {
    const scene = await Scene.start()
    await scene.execute({ type: 'leaseGrant', stamp: null, lease: 2n, ttlMs: 20_000 })
    const endMs = scene.cluster.clock.now() + 20_000
    await scene.hold(scene.leader, 15)
    const failedMs = scene.cluster.clock.now()
    const others = await scene.failOver()
    scene.toldUntilMs = endMs + scene.cluster.clock.now() - failedMs
    expect(await scene.lateMs(others, 2n)).toBeLessThan(2000)
  })
})

it("a follower's renewal reports a revision that the follower has applied", async () => {
  const scene = await Scene.start()
  const { cluster, leader, follower } = scene
  await scene.hold(follower, 3)
  const put = { type: 'put', stamp: null, key: KEY, value: KEY } as const
  const write = async (): Promise<void> => {
    for (let count = 0; count < 100; count++) await leader.service.store.execute(put, cluster.deadline)
  }
  const revisionsAhead: number[] = []
  const renew = async (): Promise<void> => {
    for (let count = 0; count < 20; count++) {
      const result = await follower.service.store.execute({ type: 'leaseKeepAlive', stamp: null, lease: LEASE }, cluster.deadline)
      if (result.type === 'leaseKept') revisionsAhead.push(result.revision - follower.machine.revision)
    }
  }
  const release = holdSyncs(follower)
  await cluster.run(Promise.all([write(), renew()]))
  release()
  expect(revisionsAhead).toEqual(Array(20).fill(0))
})
