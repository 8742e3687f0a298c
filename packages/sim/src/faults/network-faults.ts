import { MESSAGE_TYPES } from '@balsa/raft/internal'
import { acrossGroups, type Arena, cut, duration, type Fault, leaderOf } from './fault.js'

const idsOf = (arena: Arena): number[] => arena.world.members.map(({ id }) => id)

/** Partitions one member, a minority or half of the cluster from the rest. The leader is often in the smaller group. */
export const partition: Fault = (arena) => {
  const ids = arena.random.shuffle(idsOf(arena))
  if (ids.length < 2) return
  const leader = leaderOf(arena)?.id
  if (leader !== undefined && arena.random.bool()) ids.sort((a, b) => Number(b === leader) - Number(a === leader))
  const size = arena.random.bool(0.4) ? 1 : 1 + arena.random.int(Math.floor(ids.length / 2))
  cut(arena, 'partition', acrossGroups(ids.slice(0, size), ids.slice(size)), duration(arena))
}

/** Lets a member send but not receive, or receive but not send. */
export const oneWay: Fault = (arena) => {
  const ids = idsOf(arena)
  if (ids.length < 2) return
  const victim = arena.random.bool() ? (leaderOf(arena)?.id ?? arena.random.pick(ids)) : arena.random.pick(ids)
  const others = ids.filter((id) => id !== victim && arena.random.bool(0.7))
  const deaf = arena.random.bool()
  cut(
    arena,
    'oneWay',
    others.map((id): [number, number] => (deaf ? [id, victim] : [victim, id])),
    duration(arena),
  )
}

/** Splits the cluster into two groups, with one member that reaches both. */
export const bridge: Fault = (arena) => {
  const ids = arena.random.shuffle(idsOf(arena))
  if (ids.length < 3) return
  const half = 1 + Math.floor((ids.length - 1) / 2)
  cut(arena, 'bridge', acrossGroups(ids.slice(1, half), ids.slice(half)), duration(arena))
}

/** Connects the members in a ring, so that each reaches a different majority. */
export const ring: Fault = (arena) => {
  const ids = arena.random.shuffle(idsOf(arena))
  if (ids.length < 4) return
  const reach = Math.floor(ids.length / 4)
  const pairs = ids.flatMap((a, i) =>
    ids.flatMap((b, j): [number, number][] => {
      const distance = Math.min((i - j + ids.length) % ids.length, (j - i + ids.length) % ids.length)
      return distance > Math.max(1, reach) ? [[a, b]] : []
    }),
  )
  cut(arena, 'ring', pairs, duration(arena))
}

/** Holds a link's messages for a while, then delivers them all. */
export const clog: Fault = (arena) => {
  const ids = idsOf(arena)
  if (ids.length < 2) return
  const [from = 1, to = 1] = arena.random.shuffle(ids)
  clogLink(arena, from, to, 100 * 50 ** arena.random.next())
}

function clogLink(arena: Arena, from: number, to: number, forMs: number): void {
  const { world } = arena
  const link = world.network.link(from, to)
  link.cloggedUntilMs = Math.max(link.cloggedUntilMs, world.nowMs + forMs)
  world.coverage.hit('fault clog')
  world.trace.add(world.nowMs, from, 'fault clog', to, Math.round(forMs))
}

/** Isolates random members one by one, and reconnects them in another order, like FoundationDB's swizzle. */
export const swizzle: Fault = (arena) => {
  const victims = arena.random.shuffle(idsOf(arena).filter(() => arena.random.bool(0.6)))
  const allIds = idsOf(arena)
  const spreadMs = 1000 + arena.random.next() * 4000
  arena.world.coverage.hit('fault swizzle')
  const release = arena.random.shuffle(victims)
  victims.forEach((victim, position) => {
    const stopMs = (spreadMs * position) / victims.length
    const backMs = spreadMs + (spreadMs * (release.indexOf(victim) + 1)) / victims.length
    arena.later(stopMs, () =>
      cut(
        arena,
        'swizzle',
        acrossGroups(
          [victim],
          allIds.filter((id) => id !== victim),
        ),
        backMs - stopMs,
      ),
    )
  })
}

/** Cuts and restores a link repeatedly. */
export const flap: Fault = (arena) => {
  const ids = arena.random.shuffle(idsOf(arena))
  const [one, other] = ids
  if (one === undefined || other === undefined) return
  const periodMs = 100 * 20 ** arena.random.next()
  const times = 2 + arena.random.int(10)
  for (let time = 0; time < times; time++) {
    arena.later(2 * time * periodMs, () =>
      cut(
        arena,
        'flap',
        [
          [one, other],
          [other, one],
        ],
        periodMs,
      ),
    )
  }
}

export const slowLink: Fault = (arena) => {
  const { world, random } = arena
  const ids = random.shuffle(idsOf(arena))
  const [from, to] = ids
  if (from === undefined || to === undefined) return
  const link = world.network.link(from, to)
  const bytesPerSecond = 1000 * 100 ** random.next()
  if (random.bool()) link.bytesPerSecond = bytesPerSecond
  else link.appendLane = { bytesPerSecond: 4 * bytesPerSecond, freeAtMs: 0, sizes: [] }
  world.coverage.hit('fault slowLink')
  world.trace.add(world.nowMs, from, 'fault slowLink', to, Math.round(bytesPerSecond))
  arena.later(duration(arena), () => {
    link.bytesPerSecond = Infinity
    link.appendLane = undefined
  })
}

/** Drops or delays one message type, from one member or from all. */
export const filter: Fault = (arena) => {
  const { world, random } = arena
  const type = random.pick(MESSAGE_TYPES.slice(1))
  if (type === null) return
  const ids = idsOf(arena)
  const each = {
    from: random.bool() ? 0 : random.pick(ids),
    to: random.bool() ? 0 : random.pick(ids),
    type,
    rate: random.pick([0.3, 0.7, 1]),
    ...(random.bool(0.3) ? { lateMs: arena.plan.core.electionTimeoutMs * (0.5 + 3 * random.next()) } : {}),
  }
  world.network.filters = [...world.network.filters, each]
  world.coverage.hit('fault filter')
  world.trace.add(world.nowMs, each.from, 'fault filter', each.to, 0, 0, type)
  arena.later(duration(arena), () => {
    world.network.filters = world.network.filters.filter((other) => other !== each)
  })
}

/** Silently drops the traffic between one member and some clients. */
export const clientCut: Fault = (arena) => {
  const { world, random, streams } = arena
  const member = random.pick(world.members)
  const routes = Array.from({ length: arena.plan.workload.clients }, (_, at) => `${at + 1} m${member.id}:client`).filter(() =>
    random.bool(),
  )
  world.coverage.hit('fault clientCut')
  for (const route of routes) streams.silenced.add(route)
  arena.later(duration(arena), () => {
    for (const route of routes) streams.silenced.delete(route)
  })
}

/**
 * Drops a client's responses, then isolates it until its session has expired, then reconnects it. Its retries may then repeat writes that
 * were applied long ago.
 */
export const maroon: Fault = (arena) => {
  const { world, random, streams, plan } = arena
  const { clients, sessionTtlMs, attemptTimeoutMs } = plan.workload
  if (sessionTtlMs > 5000) return
  const client = 1 + random.int(clients)
  const routes = world.members.map(({ id }) => `${client} m${id}:client`)
  world.coverage.hit('fault maroon')
  world.trace.add(world.nowMs, 0, 'fault maroon', 0, client)
  for (const route of routes) streams.deafened.add(route)
  arena.later(attemptTimeoutMs * (0.2 + random.next()), () => {
    for (const route of routes) streams.silenced.add(route)
    arena.later(sessionTtlMs * (1.1 + 0.3 * random.next()), () => {
      for (const route of routes) {
        streams.silenced.delete(route)
        streams.deafened.delete(route)
      }
    })
  })
}
