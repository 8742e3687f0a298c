import { type Arena, leaderOf, requestTransfer, running } from './fault.js'
import { change } from './membership.js'
import { takeSnapshot } from './process-faults.js'

/** The interval at which the fault polls for a new leader, and the maximum number of polls. */
const POLL_MS = 2
const MAX_POLLS = 400

/**
 * Partitions the leader, possibly with one follower, while clients still reach it. As soon as a new leader is elected, the new leader
 * crashes and the partition heals. Long log tails of an old term then conflict with short logs of a new term (Raft paper, figure 8).
 *
 * In some variants the old leader is paused instead, its tail holds a configuration change, or it is re-elected while responses from its
 * earlier term are still in flight.
 */
export function depose(arena: Arena): void {
  const { world, random, plan } = arena
  const old = leaderOf(arena)
  const term = old?.life?.core?.term
  if (old === undefined || term === undefined) return
  const others = random.shuffle(world.members.filter((member) => member !== old))
  const companion = others.length > 2 && random.bool() ? others.pop() : undefined
  const left = companion === undefined ? [old] : [old, companion]
  const name = `depose ${world.trace.count}`
  const { life } = old
  const stands = random.bool(0.2)
  const changes = plan.rates.change > 0 && random.bool(0.5)
  const links = left.flatMap((a) => others.flatMap((b) => [world.network.link(a.id, b.id), world.network.link(b.id, a.id)]))
  if (stands) world.pause(old)
  else for (const { cuts } of links) cuts.add(name)
  if (changes) change(arena)
  world.coverage.hit('fault depose')
  world.trace.add(world.nowMs, old.id, 'fault depose')
  const heal = (): void => {
    for (const { cuts } of links) cuts.delete(name)
    if (old.life === life) world.resume(old)
    world.trace.add(world.nowMs, old.id, 'end depose')
    if (random.bool(0.3)) arena.later(random.next() * plan.core.electionTimeoutMs, () => requestTransfer(arena, old.id))
  }
  const watch = (times: number): void => {
    const next = running(arena).find((member) => member !== old && member.life?.core?.role === 'leader' && member.life.core.term > term)
    if (next === undefined) {
      if (times === 0) heal()
      else arena.later(POLL_MS, () => watch(times - 1))
      return
    }
    // Give the new leader time to write entries and compact them.
    const longer = changes && random.bool()
    if (longer) for (let times = 1; times <= 3; times++) arena.later(30 * times, () => takeSnapshot(arena))
    arena.later(random.next() * random.next() * 30 + (longer ? 150 : 0), () => {
      if (next.life !== null && random.bool(longer ? 0.3 : 0.8)) {
        world.crash(next, 'deposed')
        arena.restartLater(next, random.next() * 10 * plan.core.electionTimeoutMs)
      }
      heal()
    })
  }
  watch(MAX_POLLS)
}
