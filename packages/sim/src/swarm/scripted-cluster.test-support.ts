/** A simulated cluster of bare replicas, and the steps from which the tests of leadership make their scripts. */
import type { StateMachine } from '@balsa/raft'
import { invariant } from '@balsa/util/internal'
import { CALM_NETWORK, type Link } from '../network/sim-network.js'
import type { AnyReplica, SimMember } from '../world/sim-member.js'
import { holdsWithin, outcomeWithin } from '../world/waiting.js'
import { World } from '../world/world.js'
import { converged } from './convergence.js'

export const MIB = 1024 * 1024
export const MINUTE_MS = 60_000

const machine = (): StateMachine => ({
  apply: (batch) => batch.map(() => null),
  query: () => null,
  async *snapshot() {
    yield new Uint8Array(2 * MIB)
  },
  async restore(chunks) {
    for await (const chunk of chunks) invariant(chunk.length > 0, 'a snapshot has no empty chunk')
  },
})

export function replicaOf({ life }: SimMember): AnyReplica {
  const replica = life?.replica ?? null
  invariant(replica !== null, 'the member runs')
  return replica
}

export const wrongMtu = (link: Link): void => void (link.mtuBytes = 1400)

/** Starts a cluster with the default timeouts. */
export async function start(size: number, { seed = 1, snapshotBytesPerSecond = Infinity } = {}) {
  const world = new World({
    seed,
    size,
    clusterId: 1,
    core: {},
    snapshots: { maxLogBytes: -1, trailingEntries: 0 },
    limits: { maxCommandBytes: 15 * MIB, snapshotBytesPerSecond },
    storage: {},
    network: CALM_NETWORK,
    disk: {},
    crashStyle: { lost: 1, prefix: 0, subset: 0, torn: 0 },
    killShare: 1,
    clock: () => ({ offsetMs: 0, rate: 1, turnMs: 0 }),
    service: () => ({ machine: machine(), fingerprint: null }),
    observers: [],
  })
  for (const member of world.members) member.start()
  await holdsWithin(world, 10_000, () => converged(world))
  const leader = world.members.find(({ life }) => life?.core?.role === 'leader')
  const [first, second] = world.members.filter((member) => member !== leader)
  invariant(leader !== undefined && first !== undefined && second !== undefined, 'the cluster has a leader and followers')
  const { term } = replicaOf(leader)
  const pass = (ms: number) => holdsWithin(world, ms, () => false)
  const write = (bytes: number, at = leader) => replicaOf(at).propose(new Uint8Array(bytes), { forward: true, timeoutMs: 30 * MINUTE_MS })
  const changeLinks = (member: SimMember, change: (link: Link) => void, ways: readonly string[] = ['out', 'in']): void => {
    for (const { id } of world.members) {
      if (ways.includes('out')) change(world.network.link(member.id, id))
      if (ways.includes('in')) change(world.network.link(id, member.id))
    }
  }
  /** Leaves the member in need of a snapshot, and down. */
  const outrun = async (member: SimMember): Promise<void> => {
    world.crash(member, 'test')
    await pass(3000)
    await outcomeWithin(world, 1000, write(10))
    for (const other of world.members) if (other.running) await outcomeWithin(world, 5000, replicaOf(other).takeSnapshot())
  }
  const elections = (): number => Math.max(...world.members.map(({ life }) => life?.core?.term ?? 0)) - term
  const finish = async (work: Promise<unknown>, ms: number) => ({
    write: (await outcomeWithin(world, ms, work)).describe(),
    elections: elections(),
  })
  return { world, leader, first, second, pass, write, changeLinks, outrun, elections, finish }
}
