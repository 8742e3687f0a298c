import type { MemberDetail } from '@balsa/kv'
import type { MemberId, ReplicaStatus } from '@balsa/raft'
import { kindOf } from './member-status.js'

/** A member that the leader has not heard from for this many election timeouts is unhealthy. */
const SILENT_AFTER_TIMEOUTS = 2
const STALLED = { healthy: false, stalled: true, heardMsAgo: 0 } as const

type Progress = Pick<MemberDetail, 'lag' | 'rounds' | 'healthy' | 'stalled' | 'heardMsAgo' | 'sending'>

/** Builds the member list from the leader's status. Client addresses are left empty. */
export const memberDetails = (status: ReplicaStatus, nowMs: number, electionTimeoutMs: number): MemberDetail[] =>
  status.configuration.members.map(({ id, name, address }) => ({
    ...progressOf(status, id, nowMs, electionTimeoutMs),
    id,
    name,
    address,
    clientAddress: '',
    role: kindOf(status.configuration, id),
    ...stageOf(status, id),
  }))

function progressOf(status: ReplicaStatus, id: MemberId, nowMs: number, electionTimeoutMs: number): Progress {
  if (id === status.id) return { lag: 0, rounds: 0, healthy: true, heardMsAgo: 0, sending: 'self', ...(status.stalled && STALLED) }
  const peer = status.peers.find((candidate) => candidate.id === id)
  if (peer === undefined) return { lag: 0, rounds: 0, healthy: false, heardMsAgo: 0, sending: 'probe' }
  const heardMsAgo = Math.max(0, Math.round(nowMs - peer.lastContactMs))
  // The silence of a member that was just added counts from then, although it may never have run.
  const hasNotJoined = peer.rounds === 0 && peer.state === 'probe' && peer.matchIndex === 0
  const healthy = !hasNotJoined && heardMsAgo < SILENT_AFTER_TIMEOUTS * electionTimeoutMs
  return { lag: peer.lag, rounds: peer.rounds ?? 0, healthy, heardMsAgo, sending: peer.state, ...(peer.stalled && STALLED) }
}

function stageOf({ configuration }: ReplicaStatus, id: MemberId): Pick<MemberDetail, 'stage' | 'replaces'> {
  const { joining, voters, learners } = configuration
  const joins = joining.find((entry) => entry.id === id)
  if (joins !== undefined) return { stage: 'joining', replaces: joins.replaces }
  const leaving = joining.some(({ replaces }) => replaces === id) || !(voters.includes(id) || learners.includes(id))
  return { stage: leaving ? 'leaving' : 'settled', replaces: null }
}
