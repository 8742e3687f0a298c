/** Builds each member's view, read-only: from its core and store if the member is running, and otherwise from its disk. */
import { KvStateMachine } from '@balsa/machine/internal'
import { asIndex } from '@balsa/raft'
import type { RaftCore } from '@balsa/raft/internal'
import type { SimMember } from '@balsa/sim/internal'
import type { EntryView, Fields, Frame, MemberView } from '../protocol.js'
import type { Cluster } from './cluster.js'
import { textOf } from './describe.js'
import { isListed, isRemoved, possibleActions } from './perform.js'

const SHOWN_ENTRIES = 64
const encoder = new TextEncoder()

export function memberViews(cluster: Cluster): Pick<Frame, 'members' | 'firstIndex' | 'beyondRepair'> {
  const shown = cluster.world.members.filter((member) => member.life !== null || !isRemoved(member, cluster))
  const lastIndex = Math.max(0, ...shown.map(({ id, disk }) => (cluster.core(id) ?? disk.durableLog()).lastIndex))
  const firstIndex = Math.max(1, lastIndex - SHOWN_ENTRIES + 1)
  const members = shown.map((member): MemberView => {
    const core = cluster.core(member.id)
    const { term, votedFor } = core ?? member.disk.durableLog().hardState
    const deadlineMs = core === null || core.role === 'leader' ? Infinity : core.deadlineMs()
    return {
      id: member.id,
      state: stateOf(cluster, member, core),
      term,
      votedFor,
      timeoutAtMs: deadlineMs === Infinity ? null : (member.life?.clock.virtualMs(deadlineMs) ?? null),
      log: Array.from({ length: lastIndex - firstIndex + 1 }, (_, at) => entryOf(cluster, member, firstIndex + at)),
      keys: core === null ? [] : keysOf(member, cluster.clients.keys),
      details: [['term', `${term}`], ['votedFor', votedFor === null ? 'none' : `m${votedFor}`], ...detailsOf(cluster, member.id)],
      actions: possibleActions(member, cluster),
    }
  })
  return { members, firstIndex, beyondRepair: beyondRepair(cluster) }
}

function beyondRepair({ committed, world }: Cluster): number[] {
  const { voters } = committed.configuration ?? world.founding
  const corrupt = voters.filter((id) => world.find(id)?.repair.isRepairing === true)
  return 2 * (voters.length - corrupt.length) > voters.length ? [] : corrupt
}

const isBeingAdded = ({ id }: SimMember, { additions, world }: Cluster): boolean => world.nowMs < (additions.get(id) ?? 0)

function stateOf(cluster: Cluster, member: SimMember, core: RaftCore | null): MemberView['state'] {
  if (member.life === null) return 'down'
  if (member.life.paused) return 'paused'
  if (core === null) return member.repair.isRepairing ? 'repairing' : 'starting'
  if (core.role === 'leader') return 'leader'
  if (isRemoved(member, cluster)) return 'removed'
  if (core.configuration.members.length === 0) return isListed(member, cluster) || isBeingAdded(member, cluster) ? 'joining' : 'notAdded'
  return core.configuration.learners.includes(member.id) ? 'learner' : core.role
}

function entryOf(cluster: Cluster, { id, disk }: SimMember, index: number): EntryView | null {
  const core = cluster.core(id)
  const isSnapshotted = index <= (core === null ? disk.durableLog().snapshotIndex : (core.snapshotMeta?.index ?? 0))
  const term = isSnapshotted ? cluster.committed.termAt(index) : (core ?? disk.durableLog()).termAt(asIndex(index))
  return term === null
    ? null
    : { term, stage: isSnapshotted ? 'snapshotted' : stageOf(core, index), ...cluster.narrator.labelOf(index, term) }
}

function stageOf(core: RaftCore | null, index: number): EntryView['stage'] {
  if (core === null) return 'fsynced'
  if (index <= core.appliedIndex) return 'applied'
  if (index <= core.commitIndex) return 'committed'
  return index <= core.stableIndex ? 'fsynced' : 'written'
}

function keysOf({ life }: SimMember, keys: readonly string[]): Fields {
  const machine = life?.service?.machine
  if (!(machine instanceof KvStateMachine)) return []
  return keys.flatMap((key): Fields => {
    const { record } = machine.query({ type: 'get', key: encoder.encode(key) })
    return record === null ? [] : [[key, textOf(record.value)]]
  })
}

function detailsOf(cluster: Cluster, id: number): Fields {
  const core = cluster.core(id)
  const progress = cluster.leader?.peers().find((peer) => peer.id === id)
  const details = {
    fsynced: core?.stableIndex,
    commitIndex: core?.commitIndex,
    lastApplied: core?.appliedIndex,
    nextIndex: progress?.nextIndex,
    matchIndex: progress?.matchIndex,
  }
  return Object.entries(details).flatMap(([name, value]): Fields => (value === undefined ? [] : [[name, `${value}`]]))
}
