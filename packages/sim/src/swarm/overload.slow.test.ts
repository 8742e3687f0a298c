import { encodeCommand, KvStateMachine } from '@balsa/machine/internal'
import { invariant } from '@balsa/util/internal'
import { describe, expect, it } from 'vitest'
import type { AnyReplica } from '../world/sim-member.js'
import { holdsWithin, outcomeWithin, Tracked } from '../world/waiting.js'
import { World } from '../world/world.js'
import { converged } from './convergence.js'
import { drawPlan } from './plan.js'

/** Returns a follower that allows one pending read and one proposal, and whose messages no longer reach the leader. */
async function mutedFollower(): Promise<{ world: World; replica: AnyReplica }> {
  const world = new World({
    ...drawPlan(1, 'drills'),
    clusterId: 1,
    core: {},
    limits: { maxPendingReads: 1, maxPendingProposals: 1 },
    clock: () => ({ offsetMs: 0, rate: 1, turnMs: 0 }),
    service: () => ({ machine: new KvStateMachine(), fingerprint: null }),
    observers: [],
    maxInstantEvents: 1000,
  })
  for (const member of world.members) member.start()
  await holdsWithin(world, 10_000, () => converged(world))
  const replica = world.members.find(({ life }) => life?.core?.role === 'follower')?.life?.replica ?? null
  invariant(replica !== null, 'the cluster has a follower')
  for (const { id } of world.members) world.network.link(replica.id, id).cuts.add('test')
  return { world, replica }
}

describe('an overloaded replica', () => {
  it('waits to catch up without a busy loop while its read queue is full', async () => {
    const { world, replica } = await mutedFollower()
    const read = new Tracked(replica.readIndex())
    const caughtUp = replica.waitFor('caught-up')
    // Drain promises after every event, as a real process does.
    await world.run(world.nowMs + 100, () => {
      world.scheduler.unsettled = true
      return false
    })
    world.network.heal()
    expect([(await outcomeWithin(world, 5000, caughtUp)).state, read.state]).toEqual(['fulfilled', 'fulfilled'])
  })

  it('counts forwarded and local proposals against one limit', async () => {
    const { world, replica } = await mutedFollower()
    const command = encodeCommand({ type: 'advance' })
    const forwarded = new Tracked(replica.propose(command, { forward: true }))
    const local = await outcomeWithin(world, 100, replica.propose(command))
    expect(forwarded.state).toBe('pending')
    expect(local.error).toMatchObject({ code: 'OVERLOADED' })
  })
})
