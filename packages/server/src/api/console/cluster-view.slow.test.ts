import type { AdminAnswer } from '@balsa/machine/internal'
import { BalsaError, formatId, ManualClock } from '@balsa/raft'
import { afterEach, describe, expect, it } from 'vitest'
import { eventually, MemberCluster } from '../../member/member-cluster.test-support.js'
import { type ClusterReport, ClusterView } from './cluster-view.js'

const reportFrom = async (address: string): Promise<ClusterReport> =>
  (await (await fetch(`http://${address}/console/cluster`)).json()) as ClusterReport

describe('against real members', () => {
  let cluster: MemberCluster
  afterEach(() => cluster.close())

  it("reports every member's status and the leader's view from any member, and says why a member is unreachable", async () => {
    // Use a long election timeout: the members are queried one after another, so the leader must not change meanwhile.
    cluster = await MemberCluster.start(3, { electionTimeoutMs: 2000, heartbeatIntervalMs: 200 })
    await cluster.ready()
    for (const member of cluster.members) {
      const report = await reportFrom(member.clientAddress)
      expect(report).toMatchObject({ ready: true, alarms: [], divergence: null, leaderId: formatId(cluster.leader().status().memberId) })
      expect(report.members.map(({ name, error, status }) => [name, error, status?.term])).toEqual(
        ['n1', 'n2', 'n3'].map((name) => [name, null, member.status().term]),
      )
      expect(report.members.map(({ toLeader }) => toLeader?.healthy)).toEqual([true, true, true])
    }
    const gone = cluster.follower()
    const { name } = gone.status()
    await gone.close()
    const { clientAddress } = cluster.leader()
    await eventually(async () => (await reportFrom(clientAddress)).members.some(({ error }) => error?.includes('peer port')))
    const report = await reportFrom(clientAddress)
    expect(report.members.find(({ error }) => error !== null)).toMatchObject({
      name,
      status: null,
      error: 'no connection to its peer port',
    })
  })
})

describe('ClusterView', () => {
  const row = (id: number) => ({ id, name: `n${id}`, address: `p:${id}`, clientAddress: id === 4 ? '' : `c:${id}`, role: 'voter' as const })
  const status = (memberId: number) => ({
    ...{
      clusterId: 9,
      memberId,
      name: `n${memberId}`,
      version: '1',
      role: 'follower' as const,
      term: 2,
      leaderId: 2,
      leaderAddress: 'c:2',
    },
    ...{ commitIndex: 5, appliedIndex: 5, firstIndex: 1, lastIndex: 6, snapshotIndex: 0, logBytes: 0, revision: 3, keys: 1, dataBytes: 2 },
    ...{ sessions: 0, stateHash: 'a', stateHashIndex: 5, members: [1, 2, 3, 4].map(row) },
  })

  function view(answers: Readonly<Record<string, () => Promise<ReturnType<typeof status>>>>) {
    const clock = new ManualClock()
    const counts = { asked: 0 }
    const watched = new ClusterView({
      clock,
      status: () => status(1),
      readiness: () => ({ ready: true, reason: 'follower in term 2' }),
      stats: () => ({ noSpace: true, alarms: [] }),
      divergence: () => null,
      local: (): Promise<AdminAnswer> => Promise.reject(new BalsaError('NOT_LEADER', 'it does not lead')),
      isConnected: (id) => id !== 2,
      peers: {
        status: (id) => {
          counts.asked++
          return answers[`c:${id}`]?.() ?? Promise.reject(new BalsaError('DEADLINE', 'timed out'))
        },
        admin: () => Promise.reject(new BalsaError('NOT_LEADER', 'it does not lead')),
      },
    })
    return { watched, clock, counts }
  }

  it("reports why a member did not respond, and omits the leader's view if the leader refuses", async () => {
    const { watched } = view({ 'c:2': () => Promise.resolve(status(3)), 'c:4': () => Promise.resolve(status(4)) })
    const { members, alarms } = await watched.report()
    expect(members.map(({ error }) => error)).toEqual([null, 'a different member responds at c:2', 'no response within 1 s', null])
    expect(members.map(({ toLeader }) => toLeader)).toEqual([null, null, null, null])
    expect(alarms).toEqual([{ kind: 'full', member: 'n2', byHand: false }])
  })

  it('names a missing connection whatever the error says, and only if there is none', async () => {
    const unavailable = () => Promise.reject(new BalsaError('UNAVAILABLE', 'its disk is not connected'))
    const { members } = await view({ 'c:2': unavailable, 'c:3': unavailable }).watched.report()
    expect(members.slice(1, 3).map(({ error }) => error)).toEqual(['no connection to its peer port', 'its disk is not connected'])
  })

  it('queries each member only once for concurrent report requests', async () => {
    const { watched, clock, counts } = view({})
    await Promise.all([watched.report(), watched.report()])
    await watched.report()
    expect(counts).toEqual({ asked: 3 })
    clock.advance(600)
    await watched.report()
    expect(counts).toEqual({ asked: 6 })
  })
})
