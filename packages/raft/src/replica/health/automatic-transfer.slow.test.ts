import { describe, expect, it } from 'vitest'
import { holdSyncs } from 'virtual-cluster'
import type { EventOf } from '../events.js'
import type { TestMember } from '../replicas.test-support.js'
import { TestReplicas } from '../replicas.test-support.js'
import { bytesOf } from '../word-list.test-support.js'

type Moved = EventOf<'automaticTransfer'>

interface Observed {
  readonly cluster: TestReplicas
  readonly leader: TestMember
  readonly moves: Moved[]
  readonly elected: number[]
  /** Proposes ten commands per second through the current leader, for `ms` milliseconds. */
  readonly work: (ms: number) => Promise<void>
}

async function observed(options: Parameters<typeof TestReplicas.open>[1] = {}): Promise<Observed> {
  const cluster = await TestReplicas.open(3, options)
  const leader = await cluster.leader()
  const moves: Moved[] = []
  const elected: number[] = []
  for (const { id, replica } of cluster.members) {
    replica.on('automaticTransfer', (event) => void moves.push(event))
    replica.on('role', ({ role }) => {
      if (role === 'leader') elected.push(id)
    })
  }
  const work = async (ms: number): Promise<void> => {
    for (let passed = 0; passed < ms; passed += 100) {
      const writer = cluster.members.find(({ replica }) => replica.status().role === 'leader')
      writer?.replica.propose(bytesOf('x')).catch(() => undefined)
      await cluster.clock.advanceAsync(100)
    }
  }
  return { cluster, leader, moves, elected, work }
}

describe('automatic transfer', () => {
  it('moves leadership away from a member with a slow disk once, and not back when the disk recovers', async () => {
    const seen = await observed()
    const { cluster, leader, moves, elected, work } = seen
    await work(40_000)
    expect(elected).toEqual([])
    seen.cluster.slowSyncs(leader, 150)
    await work(40_000)
    expect(moves).toMatchObject([
      { outcome: 'begun', reason: expect.stringMatching(/writes to the log take \d+ ms/) },
      { outcome: 'done', target: elected[0] },
    ])
    seen.cluster.slowSyncs(leader, 1)
    await work(60_000)
    expect(elected).toHaveLength(1)
    await cluster.close()
  })

  it('a leader with a stalled disk hands over once, and says why', async () => {
    const seen = await observed()
    const { cluster, leader, moves, elected, work } = seen
    await work(35_000)
    const release = holdSyncs(leader)
    await work(4000)
    expect(leader.replica.role).toBe('follower')
    expect(moves).toMatchObject([{ outcome: 'begun', reason: expect.stringContaining('the disk is stalled') }, { outcome: 'done' }])
    await work(60_000)
    expect(elected).toHaveLength(1)
    release()
    await cluster.close()
  })

  it('does not move leadership when every member is slow', async () => {
    const seen = await observed()
    for (const member of seen.cluster.members) seen.cluster.slowSyncs(member, 150)
    await seen.work(60_000)
    expect([seen.moves, seen.elected]).toEqual([[], []])
    await seen.cluster.close()
  })

  it('moves at most once per cool-down when each new leader becomes slow', async () => {
    const seen = await observed()
    const { cluster, elected, work } = seen
    for (let round = 0; round < 12; round++) {
      const now = await cluster.leader()
      for (const member of cluster.members) seen.cluster.slowSyncs(member, member === now ? 200 : 1)
      await work(10_000)
    }
    expect(elected.length).toBeGreaterThan(0)
    expect(elected.length).toBeLessThanOrEqual(120_000 / 30_000)
    await cluster.close()
  })

  it('moves leadership away from a member that is reported unfit, and not back while it is unfit', async () => {
    const { cluster, leader, moves, elected, work } = await observed()
    await work(35_000)
    leader.replica.reportUnfit('its state is wrong')
    await work(10_000)
    expect(moves).toMatchObject([{ outcome: 'begun', reason: 'its state is wrong' }, { outcome: 'done' }])
    const second = await cluster.leader()
    const third = cluster.members.find((member) => member !== leader && member !== second)
    const transfer = second.replica.transferLeadership()
    await work(1000)
    expect(await transfer).toBe(third?.id)
    leader.replica.reportUnfit(null)
    third?.replica.reportUnfit('this one, too')
    await work(60_000)
    expect(elected).toHaveLength(3)
    expect((await cluster.leader()).id).not.toBe(third?.id)
    await cluster.close()
  })

  it('never moves leadership if the slowness option is null', async () => {
    const seen = await observed({ slowness: null })
    seen.cluster.slowSyncs(seen.leader, 200)
    await seen.work(60_000)
    expect([seen.moves, seen.elected]).toEqual([[], []])
    await seen.cluster.close()
  })
})
