import type { Link } from '../network/sim-network.js'
import type { Life, SimMember } from '../world/sim-member.js'
import { type Arena, type Fault, leaderOf, running } from './fault.js'

const POLL_MS = 0.5
const READS = 20

/** The current leader, its successor and the other members. */
interface Scene {
  readonly old: SimMember
  readonly life: Life
  readonly next: SimMember
  readonly others: readonly SimMember[]
  readonly name: string
}

/**
 * Forces an election at the earliest possible moment, or just before, while the old leader still serves reads (thesis, section 6.4.1). A
 * follower is isolated until it is about to campaign, and then the leader is isolated instead. In some variants the other members have just
 * restarted, their last responses reach the leader very late, or a failed leadership transfer still takes effect.
 */
export const usurp: Fault = (arena) => {
  const { world, random } = arena
  const old = leaderOf(arena)
  const life = old?.life
  const voters = life?.core?.configuration.voters ?? []
  const candidates = running(arena).filter((member) => member !== old && voters.includes(member.id))
  if (old === undefined || life === undefined || life === null || candidates.length < 2) return
  const next = random.pick(candidates)
  const others = world.members.filter((member) => member !== old && member !== next)
  const scene = { old, life, next, others, name: `usurp ${world.trace.count}` }
  world.coverage.hit('fault usurp')
  world.trace.add(world.nowMs, old.id, 'fault usurp', next.id)
  if (random.bool(0.2)) failedTransfer(arena, scene)
  else silence(arena, scene)
}

const between = ({ world }: Arena, a: readonly SimMember[], b: readonly SimMember[]): Link[] =>
  a.flatMap((one) => b.flatMap((other) => [world.network.link(one.id, other.id), world.network.link(other.id, one.id)]))

const cut = (links: readonly Link[], name: string): void => {
  for (const { cuts } of links) cuts.add(name)
}

const heal = (links: readonly Link[], name: string): void => {
  for (const { cuts } of links) cuts.delete(name)
}

/** The parameters of a takeover: the moment at which the isolated follower is reconnected and the leader is isolated instead. */
interface Variant {
  /** Restart all other members at the takeover. */
  readonly restarts: boolean
  /** The delay of the other members' responses to the last heartbeat before the takeover. */
  readonly lateMs: number
  /** How long before the follower's election timeout the takeover starts. */
  readonly aheadMs: number
}

function drawVariant({ random, plan }: Arena): Variant {
  const { electionTimeoutMs, heartbeatIntervalMs } = plan.core
  if (random.bool(0.3)) return { restarts: true, lateMs: 0, aheadMs: 2 + random.next() * 30 }
  if (random.bool(0.3)) {
    const aheadMs = heartbeatIntervalMs + electionTimeoutMs * (0.9 + 0.3 * random.next())
    return { restarts: false, lateMs: electionTimeoutMs * (0.4 + 0.6 * random.next()), aheadMs }
  }
  return { restarts: false, lateMs: 0, aheadMs: random.bool() ? 1 + random.next() * 4 : electionTimeoutMs * (0.8 + 0.3 * random.next()) }
}

/** Isolates the follower until its election timeout is near. */
function silence(arena: Arena, scene: Scene): void {
  const { plan } = arena
  const { life, next, others, old, name } = scene
  const links = between(arena, [next], [old, ...others])
  const variant = drawVariant(arena)
  cut(links, name)
  const watch = (times: number): void => {
    const core = next.life?.core
    if (core === undefined || core === null || times === 0 || old.life !== life || life.core?.role !== 'leader') {
      heal(links, name)
      return
    }
    const leftMs = core.deadlineMs() - (next.life?.clock.now() ?? 0)
    if (core.role === 'follower' && leftMs > variant.aheadMs) arena.later(POLL_MS, () => watch(times - 1))
    else take(arena, scene, variant, links)
  }
  watch(Math.ceil((2.2 * plan.core.electionTimeoutMs) / POLL_MS))
}

function take(arena: Arena, scene: Scene, { restarts, lateMs }: Variant, links: readonly Link[]): void {
  const { world, random, plan } = arena
  const { next, others, old, name } = scene
  if (lateMs > 0) for (const member of others) world.network.link(member.id, old.id).cloggedUntilMs = world.nowMs + lateMs
  arena.later(lateMs > 0 ? plan.core.heartbeatIntervalMs : 0, () => {
    heal(links, name)
    for (const member of restarts ? others : []) {
      if (member.life === null) continue
      world.crash(member, 'usurp')
      arena.restartLater(member, random.next())
    }
    // Keep the links into the old leader open if responses are delayed, so that those responses still arrive.
    const away = between(arena, [old], [next, ...others]).filter(({ from, to }) => lateMs === 0 || from === old.id || to !== old.id)
    replace(arena, scene, away)
  })
}

/** Delays the leader's TimeoutNow until just after the leader has abandoned the transfer. */
function failedTransfer(arena: Arena, scene: Scene): void {
  const { world, random, plan } = arena
  const { old, life, next, others, name } = scene
  const forMs = plan.core.electionTimeoutMs * (0.2 + 0.5 * random.next())
  const request = world.network.link(old.id, next.id)
  request.cloggedUntilMs = world.nowMs + forMs + random.next()
  world.scheduler.unsettled = true
  life.replica?.transferLeadership(next.id, { timeoutMs: forMs * old.clockShape.rate }).catch(() => undefined)
  arena.later(forMs, () => {
    replace(arena, scene, [...between(arena, [old], others), world.network.link(next.id, old.id)])
    arena.later(1 + plan.network.delayMs + plan.network.tailMs, () => {
      cut([request], name)
      arena.later(plan.core.electionTimeoutMs, () => heal([request], name))
    })
  })
}

/** Isolates the old leader, and sends it repeated reads. */
function replace(arena: Arena, { old, life, name }: Scene, links: readonly Link[]): void {
  const { world, plan, random } = arena
  const { electionTimeoutMs } = plan.core
  cut(links, name)
  for (let read = 1; read <= READS; read++) {
    arena.later((2.2 * electionTimeoutMs * read) / READS, () => {
      if (old.life !== life || life.replica === null) return
      world.scheduler.unsettled = true
      life.replica.readIndex({ timeoutMs: 1000 }).catch(() => undefined)
    })
  }
  arena.later(electionTimeoutMs * (2.5 + 5 * random.next()), () => {
    heal(links, name)
    world.trace.add(world.nowMs, old.id, 'end usurp')
  })
}
