import { expect, it, vi } from 'vitest'
import { checkMembersServe } from '../invariants/members-serve.js'
import { SimStreams } from '../network/sim-streams.js'
import { converged } from '../swarm/convergence.js'
import { KvMembers } from './kv-members.js'
import type { Life, Service } from './sim-member.js'
import { holdsWithin } from './waiting.js'
import { World } from './world.js'

/** Kills the process when the service's constructor first subscribes to the replica. */
function crashWhileOpening(life: Life, service: Service): Service {
  return {
    ...service,
    opened: (replica) => {
      const on = vi.spyOn(replica, 'on').mockImplementation((event, listener) => {
        on.mockRestore()
        life.member.world.crash(life.member, 'test')
        return replica.on(event, listener)
      })
      service.opened?.(replica)
    },
  }
}

it('does not list a process that crashed while its service opened', async () => {
  const world = new World({
    seed: 1,
    size: 1,
    clusterId: 1,
    core: { electionTimeoutMs: 400, heartbeatIntervalMs: 50 },
    snapshots: {},
    limits: {},
    storage: { segmentBytes: 64 * 1024 },
    network: {},
    disk: {},
    crashStyle: { lost: 1, prefix: 0, subset: 0, torn: 0 },
    killShare: 1,
    clock: () => ({ offsetMs: 0, rate: 1, turnMs: 0 }),
    service: (life) => (life.number === 1 ? crashWhileOpening(life, members.serviceOf(life)) : members.serviceOf(life)),
    observers: [],
  })
  const streams = new SimStreams(world.scheduler, world.random.fork(), world.coverage)
  const members: KvMembers = new KvMembers({ streams, requestTimeoutMs: 5000 })
  const member = world.member(1)
  member.start()
  expect(await holdsWithin(world, 5000, () => member.life === null)).toBe(true)

  member.start()
  expect(await holdsWithin(world, 5000, () => converged(world))).toBe(true)
  expect(members.serving.map(({ life }) => life.number)).toEqual([2])
  await checkMembersServe(world, members)
})
