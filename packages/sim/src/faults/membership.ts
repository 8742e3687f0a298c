import { asMemberId, BalsaError, type Configuration, type Member, type MemberId, type MembershipChange } from '@balsa/raft'
import type { SimMember } from '../world/sim-member.js'
import { memberOf } from '../world/world.js'
import { type Arena, type Fault, leaderOf, running } from './fault.js'
import { partition } from './network-faults.js'
import { crash, pause } from './process-faults.js'

/** The maximum number of members in one run, including removed members. */
const MAX_MEMBERS_PER_RUN = 14
const MAX_CLUSTER_SIZE = 7

/** Requests a random mix of additions, promotions, demotions, removals, replacements and address updates, with or without force. */
export const change: Fault = (arena) => {
  const { world, random } = arena
  // Sometimes ask a member that may not be the leader.
  const asked = random.bool(0.1) ? running(arena)[0] : leaderOf(arena)
  const core = asked?.life?.core
  const replica = asked?.life?.replica
  if (asked === undefined || core === undefined || core === null || replica === undefined || replica === null) return
  // Skip a joining member, which has no configuration yet.
  if (core.configuration.members.length === 0) return
  const drawn = draw(arena, core.configuration)
  if (drawn === null) return
  const { changes, after } = drawn
  const force = random.bool(0.2)
  world.coverage.hit('fault change')
  if (changes.length > 1) world.coverage.hit('several changes at once')
  for (const { type } of changes) world.coverage.hit(`change ${type}`)
  if (!after.voters.includes(asked.id)) world.coverage.hit('change removes the leader')
  world.trace.add(world.nowMs, asked.id, 'change', 0, changes.length, force ? 1 : 0, changes.map(textOf).join(', '))
  world.scheduler.unsettled = true
  arena.survival.planned.add(after)
  const ended = (mark: string): void => {
    arena.survival.planned.delete(after)
    world.coverage.hit(mark)
  }
  replica.changeMembership(changes, { force, timeoutMs: 5000 }).then(
    () => ended('change done'),
    (error: unknown) => ended(`change ${error instanceof BalsaError ? error.code : 'failed'}`),
  )
  // Request a second change before the first can commit. It must be refused.
  if (random.bool(0.2)) arena.later(random.next() * 3, () => change(arena))
  disturb(arena)
}

/** Adds a concurrent fault, because a membership change is only dangerous during one. */
function disturb(arena: Arena): void {
  const fault = arena.random.pick([null, partition, partition, crash, pause])
  if (fault !== null) arena.later(arena.random.next() * arena.random.next() * arena.plan.core.heartbeatIntervalMs * 2, () => fault(arena))
}

function textOf(change: MembershipChange): string {
  if (change.type === 'add') return `add ${change.member.id}${change.witness ? ' witness' : ''}${change.promote ? '' : ' learner'}`
  if (change.type === 'replace') return `replace ${change.id} by ${change.member.id}`
  return `${change.type} ${change.type === 'update' ? change.member.id : change.id}`
}

interface Drawn {
  readonly changes: readonly MembershipChange[]
  /** The configuration after the changes, as far as it affects quorums. */
  readonly after: Configuration
}

function draw(arena: Arena, now: Configuration): Drawn | null {
  const { random } = arena
  for (let attempt = 0; attempt < 20; attempt++) {
    const taken = new Set<number>()
    const count = random.bool(0.6) ? 1 : 2 + random.int(2)
    const changes = Array.from({ length: count }, () => one(arena, now, taken)).filter((each) => each !== null)
    const after = changes.reduce(outcome, now)
    if (changes.length === 0 || !arena.survival.allows(after)) continue
    for (const each of changes) if (each.type === 'add' || each.type === 'replace') ensureStarted(arena, each.member.id)
    return { changes, after }
  }
  return null
}

function one(arena: Arena, now: Configuration, taken: Set<number>): MembershipChange | null {
  const { random } = arena
  const pick = (ids: readonly MemberId[]): MemberId | null => (ids.length === 0 ? null : random.pick(ids))
  const kind = random.int(14)
  if (kind < 4) return addition(arena, now, taken)
  if (kind < 7) return replacement(arena, now, taken, pick(now.voters))
  if (kind === 7) return { type: 'update', member: { ...memberOf(random.pick(now.members).id), name: `renamed${random.int(1000)}` } }
  // An invalid change, such as one for a removed or unknown member. It must be refused.
  if (kind === 8 && random.bool(0.6)) return refusable(arena, now)
  const from = kind <= 9 ? now.learners : kind <= 11 || now.learners.length === 0 ? now.voters : now.learners
  const id = pick(from)
  if (id === null || taken.has(id)) return null
  taken.add(id)
  return { type: kind <= 9 ? 'promote' : kind === 10 ? 'demote' : 'remove', id }
}

function refusable({ random, world }: Arena, now: Configuration): MembershipChange {
  const removed = now.removed[0]
  if (removed !== undefined) return { type: 'add', member: memberOf(removed), promote: true, witness: false }
  return random.bool() ? { type: 'remove', id: asMemberId(1000) } : { type: 'promote', id: world.members[0]?.id ?? asMemberId(1) }
}

function addition(arena: Arena, now: Configuration, taken: Set<number>): MembershipChange | null {
  const { random } = arena
  if (now.members.length >= MAX_CLUSTER_SIZE) return null
  const member = spare(arena, now, taken, random.bool(arena.plan.witnessShare))
  return member === null ? null : { type: 'add', member: memberOf(member.id), promote: random.bool(0.8), witness: member.isWitness }
}

function replacement(arena: Arena, now: Configuration, taken: Set<number>, replaced: MemberId | null): MembershipChange | null {
  if (replaced === null || taken.has(replaced)) return null
  const member = spare(arena, now, taken, now.witnesses.includes(replaced))
  if (member === null) return null
  taken.add(replaced)
  const { address, clientAddress, name }: Member = memberOf(arena.random.bool(0.3) ? replaced : member.id)
  // The replacement may take over the old member's name and peer address, but not its client address.
  return {
    type: 'replace',
    id: replaced,
    member: { id: member.id, address, name, clientAddress: name === `m${member.id}` ? clientAddress : '' },
  }
}

/** Returns an unused joining member of this kind, or creates one with an empty disk and no configuration. */
function spare({ world }: Arena, now: Configuration, taken: Set<number>, witness: boolean): SimMember | null {
  const used = (id: number): boolean =>
    taken.has(id) || now.removed.includes(asMemberId(id)) || now.members.some((member) => member.id === id)
  const waits = (member: SimMember): boolean => member.isJoiner && member.isWitness === witness && !member.lost && !used(member.id)
  const waiting = world.members.find(waits)
  if (waiting === undefined && world.members.length >= MAX_MEMBERS_PER_RUN) return null
  const member = waiting ?? world.join(witness)
  taken.add(member.id)
  return member
}

function ensureStarted(arena: Arena, id: MemberId): void {
  const { random } = arena
  const member = arena.world.member(id)
  if (member.life !== null || member.lives > 0) return
  // An operator may start a member before or after adding it.
  if (random.bool(0.7)) member.start()
  else arena.later(random.next() * 1000, () => member.start())
}

/** Applies a change to the parts of a configuration that affect quorums, assuming that it is accepted. */
function outcome(now: Configuration, change: MembershipChange): Configuration {
  const without = (ids: readonly MemberId[], id: MemberId): MemberId[] => ids.filter((other) => other !== id)
  switch (change.type) {
    case 'add': {
      const joins = { id: change.member.id, replaces: null }
      const witnesses = change.witness ? [...now.witnesses, change.member.id] : now.witnesses
      return { ...now, witnesses, joining: change.promote ? [...now.joining, joins] : now.joining }
    }
    case 'replace': {
      const joins = { id: change.member.id, replaces: change.id }
      const witnesses = now.witnesses.includes(change.id) ? [...now.witnesses, change.member.id] : now.witnesses
      return { ...now, witnesses, joining: [...now.joining, joins] }
    }
    case 'promote': {
      const replaces = now.joining.find(({ id }) => id === change.id)?.replaces ?? null
      const staying = replaces === null ? now.voters : without(now.voters, replaces)
      return { ...now, voters: [...without(staying, change.id), change.id], joining: now.joining.filter(({ id }) => id !== change.id) }
    }
    case 'demote':
    case 'remove':
      return { ...now, voters: without(now.voters, change.id), joining: now.joining.filter(({ id }) => id !== change.id) }
    case 'update':
      return now
  }
}

/**
 * Restarts a member with an empty disk under its old id. Its peers must refuse it, and it must stop. The victim must have connected to
 * every peer before, because a peer can detect a new disk only if it knew the old one.
 */
export const wipe: Fault = (arena) => {
  const { world, random } = arena
  const metByAll = (victim: SimMember): boolean =>
    world.members.every(
      (other) => other === victim || other.lost || world.network.transportOf(other.id)?.hasMet(victim.id, victim.incarnation) === true,
    )
  const candidates = world.members.filter(
    (member) => !member.lost && member.lives > 0 && metByAll(member) && arena.survival.mayLose(member),
  )
  if (candidates.length === 0 || world.members.length === 1) return
  const victim = random.pick(candidates)
  if (victim.life !== null) world.crash(victim, 'loses its disk')
  world.coverage.hit('fault wipe')
  world.trace.add(world.nowMs, victim.id, 'fault wipe')
  victim.wipe()
  arena.restartLater(victim, random.next() * 1000)
}
