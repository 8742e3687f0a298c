import { refusalError } from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import { DEFAULT_ELECTION_TIMEOUT_MS } from '@balsa/raft/internal'
import { converged } from '../swarm/convergence.js'
import type { KvMember, KvMembers } from '../world/kv-members.js'
import { holdsWithin, outcomeWithin } from '../world/waiting.js'
import type { World } from '../world/world.js'
import { violate } from './violate.js'

const DEADLINE_MS = 10_000

async function writeAndList({ life, service }: KvMember): Promise<void> {
  const options = { untilMs: life.clock.now() + DEADLINE_MS }
  const result = await service.storeFor('root').execute({ type: 'delete', stamp: null, key: Uint8Array.of(0x64) }, options)
  if (result.type === 'refused') throw refusalError(result.code)
  await service.admin({ type: 'members' }, options, 'root')
}

/** Checks that every data member of the healed cluster reports ready, accepts a write and an admin call, and has dropped closed watches. */
export async function checkMembersServe(world: World, { serving }: KvMembers): Promise<void> {
  // A leader that has stepped down because of its links is not ready until it has tested them again.
  const retestMs = 50 * (world.options.core.electionTimeoutMs ?? DEFAULT_ELECTION_TIMEOUT_MS)
  // Skip the check if a member may have undetected corruption, because that member may stop at any moment.
  if (serving.some(({ life }) => life.member.lost)) return
  const listed = serving.find(({ replica }) => replica.role === 'leader')?.replica.status().configuration.members ?? []
  for (const member of serving) {
    const { replica, service, machine, life } = member
    if (life.member.isWitness || !listed.some(({ id }) => id === replica.id)) continue
    await holdsWithin(world, DEADLINE_MS, () => converged(world))
    const { snapshotIndex } = replica.status()
    const outcome = await outcomeWithin(world, DEADLINE_MS, writeAndList(member))
    // Allow an unknown outcome if the member installed a snapshot meanwhile. A snapshot may contain the write, but not its result.
    const isUnknown = outcome.error instanceof BalsaError && outcome.error.code === 'OUTCOME_UNKNOWN'
    if (isUnknown && replica.status().snapshotIndex > snapshotIndex) continue
    if (outcome.state !== 'fulfilled') violate(world, 'every-member-serves', `member ${replica.id} does not serve: ${outcome.describe()}`)
    if (!(await holdsWithin(world, DEADLINE_MS + retestMs, () => service.readiness.ready && service.divergence === null)))
      violate(world, 'every-member-serves', `member ${replica.id} reports ${JSON.stringify([service.readiness, service.divergence])}`)
    if (!(await holdsWithin(world, DEADLINE_MS, () => machine.watches.size === 0)))
      violate(world, 'queues-drain', `member ${replica.id} keeps ${machine.watches.size} watches of clients that have closed`)
  }
}
