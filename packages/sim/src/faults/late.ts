import type { MessageType } from '@balsa/raft'
import type { MessageFilter } from '../network/sim-network.js'
import type { SimMember } from '../world/sim-member.js'
import { memberOf } from '../world/world.js'
import { type Arena, type Fault, leaderOf, requestTransfer, running } from './fault.js'

/** Faults that delay a message or a disk operation until its receiver has changed role. */

const POLL_MS = 5

/** Polls `ready` up to `times` times, and calls `then` once it holds. */
function when(arena: Arena, ready: () => boolean, times: number, then: () => void): void {
  if (ready()) then()
  else if (times > 0) arena.later(POLL_MS, () => when(arena, ready, times - 1, then))
}

function cutOff(arena: Arena, victim: SimMember, reason: string): () => void {
  const { network, members } = arena.world
  const links = members.flatMap(({ id }) => (id === victim.id ? [] : [network.link(id, victim.id), network.link(victim.id, id)]))
  for (const { cuts } of links) cuts.add(reason)
  return () => {
    for (const { cuts } of links) cuts.delete(reason)
  }
}

/** Delays a TimeoutNow and drops the leader's other messages to the target, so that the target may already be campaigning on arrival. */
export const lateHandover: Fault = (arena) => {
  const { world, random, plan } = arena
  const leader = leaderOf(arena)
  const others = running(arena).filter((member) => member !== leader)
  if (leader === undefined || others.length === 0) return
  const target = random.pick(others)
  const { electionTimeoutMs } = plan.core
  world.coverage.hit('fault lateHandover')
  world.trace.add(world.nowMs, leader.id, 'fault lateHandover', target.id)
  const filter = (type: MessageType, more: Partial<MessageFilter>): MessageFilter => ({
    from: leader.id,
    to: target.id,
    type,
    rate: 1,
    ...more,
  })
  const late = filter('timeoutNow', { lateMs: electionTimeoutMs * (0.8 + 2 * random.next()) })
  const silent = [filter('heartbeat', {}), filter('appendEntries', {}), filter('installSnapshot', {})]
  world.network.filters = [...world.network.filters, late]
  requestTransfer(arena, target.id)
  // The target must stay reachable until the leader has sent the TimeoutNow, and hear nothing from the leader afterwards.
  arena.later(random.next() * 0.5 * electionTimeoutMs, () => {
    world.network.filters = [...world.network.filters, ...silent]
  })
  arena.later(4 * electionTimeoutMs, () => {
    world.network.filters = world.network.filters.filter((other) => other !== late && !silent.includes(other))
  })
}

/** Whether compaction creates reference snapshots, which only point to the data files. A snapshot for a peer is then written on demand. */
const refersToState = ({ plan }: Arena): boolean => plan.durableState && plan.snapshots.maxLogBytes >= 0

/**
 * Drops entries sent to `victim`, but not heartbeats, until the leader has compacted the entries that `victim` needs. Then calls `then`.
 */
function forceSnapshotCatchUp(arena: Arena, leader: SimMember, victim: SimMember, then: () => void): void {
  const { random } = arena
  const { network } = arena.world
  // With reference snapshots, request no full snapshot. The leader could send it at once, instead of writing one on demand.
  const refers = refersToState(arena)
  const nothing = (['appendEntries', 'installSnapshot'] as const).map((type) => ({ from: 0, to: victim.id, type, rate: 1 }))
  network.filters = [...network.filters, ...nothing]
  const heal = (): void => {
    network.filters = network.filters.filter((other) => !nothing.some((each) => each === other))
  }
  const isBehind = (): boolean => {
    const now = leader.life?.core
    if (victim.life === null || now?.role !== 'leader') return true
    const last = victim.life.core?.lastIndex ?? 0
    // Only the leader compacts, so that a later leader can still send entries instead of a snapshot.
    if (!refers && now.commitIndex > last + 1 && random.bool(0.2)) snapshotNow(arena, leader)
    return now.firstIndex > last + 1
  }
  when(arena, isBehind, 1000, () => {
    heal()
    then()
  })
}

function snapshotNow(arena: Arena, member: SimMember): void {
  arena.world.scheduler.unsettled = true
  member.life?.replica?.takeSnapshot().catch(() => undefined)
}

/** Applies the filters for `forMs`. Matching messages are dropped, or delayed by `lateMs`. */
function filtered(arena: Arena, forMs: number, filters: readonly MessageFilter[]): void {
  const { network } = arena.world
  network.filters = [...network.filters, ...filters]
  arena.later(forMs, () => {
    network.filters = network.filters.filter((other) => !filters.includes(other))
  })
}

/** Returns filters that drop replication messages to a member. Sometimes they drop votes too, so that it keeps campaigning. */
function silence({ random }: Arena, to: number): MessageFilter[] {
  const types: MessageType[] = ['heartbeat', 'heartbeatResponse', 'appendEntries', 'appendEntriesResponse']
  if (random.bool()) types.push('requestVoteResponse')
  return types.map((type) => ({ from: 0, to, type, rate: 1 }))
}

/**
 * Makes a member fall behind until it needs a snapshot, which it stores very slowly. Meanwhile one of two things happens:
 * - The member is partitioned and campaigns.
 * - A new leader that still has the missing entries sends them to the member, and then transfers leadership to it.
 */
export const lateChunk: Fault = (arena) => {
  const { world, random, plan } = arena
  const leader = leaderOf(arena)
  const voters = leader?.life?.core?.configuration.voters ?? []
  const others = random.shuffle(running(arena).filter((member) => member !== leader && voters.includes(member.id)))
  const [victim, helper] = others
  if (leader === undefined || victim === undefined || helper === undefined) return
  const { electionTimeoutMs } = plan.core
  world.coverage.hit('fault lateChunk')
  world.trace.add(world.nowMs, victim.id, 'fault lateChunk', leader.id)
  Object.assign(victim.diskConditions, { slowReceiptMs: electionTimeoutMs * (2 + 6 * random.next()), slowAtEnd: random.bool() })
  arena.later(20 * electionTimeoutMs + 6000, () => Object.assign(victim.diskConditions, { slowReceiptMs: 0, slowAtEnd: false }))
  const stores = (): boolean => victim.life === null || victim.life.port.receiving > 0
  const alone = random.bool(plan.core.preVote === false ? 0.7 : 0.3)
  forceSnapshotCatchUp(arena, leader, victim, () => {
    when(arena, stores, 200, () => {
      if (alone) {
        arena.later(8 * electionTimeoutMs, cutOff(arena, victim, `stores alone ${world.trace.count}`))
        return
      }
      handOverTo(arena, helper, victim)
    })
  })
}

/** Transfers leadership to `helper`, which has the entries that `victim` lacks, and then to `victim`. */
function handOverTo(arena: Arena, helper: SimMember, victim: SimMember): void {
  requestTransfer(arena, helper.id)
  const caughtUp = (): boolean => {
    const now = leaderOf(arena)
    return now === helper && (victim.life?.core?.lastIndex ?? -1) >= (now.life?.core?.lastIndex ?? 0)
  }
  when(arena, caughtUp, Math.ceil((6 * arena.plan.core.electionTimeoutMs) / POLL_MS), () => requestTransfer(arena, victim.id))
}

/** Delays snapshot chunks until their receiver is no longer a follower, or their responses until the sender no longer leads. */
export const lateSnapshot: Fault = (arena) => {
  const { world, random, plan } = arena
  const leader = leaderOf(arena)
  const voters = leader?.life?.core?.configuration.voters ?? []
  const [victim, helper] = random.shuffle(running(arena).filter((member) => member !== leader && voters.includes(member.id)))
  if (leader === undefined || victim === undefined) return
  const { electionTimeoutMs } = plan.core
  const pieces = random.bool()
  // An isolated leader steps down after one election timeout, and campaigns up to two timeouts later. The delay must span both.
  const lateMs = electionTimeoutMs * (pieces ? 1 + 2.5 * random.next() : 1.5 + 3 * random.next())
  world.coverage.hit('fault lateSnapshot')
  world.trace.add(world.nowMs, victim.id, 'fault lateSnapshot', leader.id, Math.round(lateMs))
  forceSnapshotCatchUp(arena, leader, victim, () => {
    const late = pieces
      ? { from: leader.id, to: victim.id, type: 'installSnapshot' as const, rate: 1, lateMs }
      : { from: victim.id, to: leader.id, type: 'installSnapshotResponse' as const, rate: 1, lateMs }
    filtered(arena, 8 * electionTimeoutMs, [late])
    const sends = (): boolean => leader.life?.core?.inner.peers().some(({ state }) => state === 'snapshot') ?? true
    when(arena, sends, 100, () => {
      if (pieces && helper !== undefined && random.bool()) {
        handOverTo(arena, helper, victim)
        return
      }
      arena.later(random.next() * 20, () =>
        filtered(arena, (pieces ? 3 : 6) * electionTimeoutMs, silence(arena, pieces ? victim.id : leader.id)),
      )
    })
  })
}

/**
 * Makes a leader lose leadership while it serves a lagging follower, in one of two ways:
 * - The leader is slowed while it sends a snapshot, and newer snapshots replace the one being sent.
 * - The leader's disk is slowed, so that its reads for followers complete after it has stepped down.
 */
export const slowSender: Fault = (arena) => {
  const { world, random, plan } = arena
  const leader = leaderOf(arena)
  const victim = random.shuffle(running(arena).filter((member) => member !== leader))[0]
  if (leader === undefined || victim === undefined) return
  const { electionTimeoutMs } = plan.core
  world.coverage.hit('fault slowSender')
  world.trace.add(world.nowMs, leader.id, 'fault slowSender', victim.id)
  if (random.bool(0.4)) {
    slowLoader(arena, leader, victim)
    return
  }
  const slowDisk = refersToState(arena) || random.bool()
  const sends = (): boolean => leader.life?.core?.inner.peers().some(({ state }) => state === 'snapshot') ?? true
  forceSnapshotCatchUp(arena, leader, victim, () => {
    // A reference snapshot (see `refersToState`) needs slower reads: the log must first grow long enough to be compacted.
    if (slowDisk) readSlowly(arena, leader, refersToState(arena) ? 6 : 0)
    when(arena, sends, 100, () => {
      if (slowDisk) {
        silenceLater(arena, leader)
        return
      }
      const slowMs = electionTimeoutMs * (0.3 + 2.7 * random.next())
      leader.clockShape.turnMs = slowMs
      for (let times = 0; times < 20; times++) arena.later((times / 2) * slowMs * random.next(), () => snapshotNow(arena, leader))
      arena.later(10 * slowMs, () => {
        leader.clockShape.turnMs = plan.turnMs
      })
    })
  })
}

/**
 * Drops messages to the leader while its disk is still serving a read for a follower. This starts either at once, or after the leader's log
 * has grown past the state being sent. In the second case the leader compacts its log after it steps down, so that it has no entries left
 * to send when it campaigns.
 */
function silenceLater(arena: Arena, leader: SimMember): void {
  const { random, plan } = arena
  const silenced = (): void => filtered(arena, 8 * plan.core.electionTimeoutMs, silence(arena, leader.id))
  if (!refersToState(arena) || random.bool(0.3)) {
    arena.later(random.next() * 10, silenced)
    return
  }
  // Keep the leader's own snapshots fast, so that its log advances.
  leader.diskConditions.slowSnapshotMs = 0
  const isDeposed = (): boolean => leader.life?.core?.role !== 'leader'
  const untilCampaignMs = plan.core.electionTimeoutMs * (2 + 2 * random.next())
  arena.later(Math.max(0, leader.diskConditions.slowReadMs - untilCampaignMs), () => {
    silenced()
    when(arena, isDeposed, 100, () => snapshotNow(arena, leader))
  })
}

/** Slows the member's disk reads. `longer` is an extra delay per read, in election timeouts. */
function readSlowly(arena: Arena, member: SimMember, longer = 0): void {
  const { electionTimeoutMs } = arena.plan.core
  member.diskConditions.slowReadMs = electionTimeoutMs * (3 + 5 * arena.random.next() + longer)
  // Delay the snapshot until the leader has stepped down. The length of the delay decides which role the member has by then.
  member.diskConditions.slowSnapshotMs = electionTimeoutMs * (1 + 5 * arena.random.next())
  arena.later(10 * electionTimeoutMs, () => {
    Object.assign(member.diskConditions, { slowReadMs: 0, slowSnapshotMs: 0 })
  })
}

/** Makes a follower lag. While the leader slowly reads the missing entries from disk, drops replication messages to the leader. */
function slowLoader(arena: Arena, leader: SimMember, victim: SimMember): void {
  const { electionTimeoutMs } = arena.plan.core
  const heal = cutOff(arena, victim, `lacks entries ${arena.world.trace.count}`)
  arena.later(electionTimeoutMs * (0.5 + 2 * arena.random.next()), () => {
    readSlowly(arena, leader)
    heal()
    const reads = (): boolean => (leader.life?.port.reading ?? 1) > 0
    when(arena, reads, 60, () => filtered(arena, 9 * electionTimeoutMs, silence(arena, leader.id)))
  })
}

/** Sends leader-only requests to a member that is campaigning. */
export const askCandidate: Fault = (arena) => {
  const { world, random } = arena
  const roles = random.bool() ? ['candidate'] : ['preCandidate', 'candidate']
  const campaigns = (): SimMember | undefined => running(arena).find(({ life }) => roles.includes(life?.core?.role ?? ''))
  world.coverage.hit('fault askCandidate')
  const watch = (times: number): void => {
    const asked = campaigns()
    const replica = asked?.life?.replica
    if (asked === undefined || replica === undefined || replica === null) {
      if (times > 0) arena.later(0.2, () => watch(times - 1))
      return
    }
    world.scheduler.unsettled = true
    replica.transferLeadership(null, { timeoutMs: 1000 }).catch(() => undefined)
    replica.changeMembership([{ type: 'update', member: memberOf(asked.id) }], { timeoutMs: 1000 }).catch(() => undefined)
  }
  watch(2000)
}
