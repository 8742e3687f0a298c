/** Drills with a hung disk or a slow link. Like those of liveness.ts, they run last, on a converged cluster, and are not healed. */
import { decodeCommand, encodeCommand, type WriteCommand } from '@balsa/machine/internal'
import { asIndex } from '@balsa/raft'
import { EntryType } from '@balsa/raft/internal'
import { describeMembers } from '../swarm/convergence.js'
import type { Plan } from '../swarm/plan.js'
import type { KvMember } from '../world/kv-members.js'
import { holdsWithin, Tracked } from '../world/waiting.js'
import type { World } from '../world/world.js'
import { violate } from './violate.js'

const REACTION_MS = 5000
/** The number of election timeouts to wait for a new leader. It allows several failed elections. */
const ELECTION_TIMEOUTS = 40
const HUNG = { syncMinMs: 1e9, syncAtOnceRate: 0 }
const KEY = Uint8Array.of(0x64)
const SMALL_WRITE = { type: 'delete', stamp: null, key: KEY } as const
const LARGE_BYTES = 4000
/** The speed of the slow link. The large write takes a second, which is several retransmission timeouts. */
const BYTES_PER_SECOND = LARGE_BYTES

const pass = (world: World, ms: number): Promise<unknown> => holdsWithin(world, ms, () => false)

const execute = ({ service, life }: KvMember, command: WriteCommand, timeoutMs: number): Tracked<unknown> =>
  new Tracked(service.store.execute(command, { untilMs: life.clock.now() + timeoutMs }))

/**
 * Hangs one member's disk. The member must step down, report not ready and release its waiting clients, and the leader must list it as
 * stalled.
 */
export async function hungDiskDrill(world: World, plan: Plan, victim: KvMember, others: readonly KvMember[]): Promise<void> {
  const { replica, service, life } = victim
  const expect = async (what: string, ms: number, condition: () => boolean): Promise<void> => {
    if (await holdsWithin(world, ms, condition)) return
    violate(world, 'stalled-member-steps-aside', `expected member ${replica.id} ${what} within ${ms} ms: ${describeMembers(world)}`)
  }
  const leader = (): KvMember | undefined => [...others, victim].find((member) => member.replica.role === 'leader')
  let watchesEnded = false
  service.store.onBehind?.(() => (watchesEnded = true))
  Object.assign(life.member.diskConditions, HUNG)
  // Send enough writes to fill the replication window, unless the plan uses the largest window.
  for (let count = 0; count < 10; count++) {
    execute(leader() ?? victim, SMALL_WRITE, REACTION_MS)
    await pass(world, 100)
  }
  // End the drill if the member has no entry to write. With a tiny log, it may have been sent a snapshot instead.
  if (life.core?.lastIndex === life.core?.inner.stableIndex) return
  const { commitIndex } = (leader() ?? victim).replica.status()
  const read = new Tracked(replica.readIndex())
  const hasReleased = (): boolean => read.state !== 'pending' && (watchesEnded || (life.core?.inner.appliedIndex ?? 0) >= commitIndex)
  await expect('to release its clients', REACTION_MS, () => replica.stall !== null && hasReleased() && !service.readiness.ready)
  const isListed = ({ replica: other }: KvMember): boolean => other.status().peers.some(({ id, stalled }) => id === replica.id && stalled)
  await expect('to be listed as stalled', REACTION_MS + ELECTION_TIMEOUTS * plan.core.electionTimeoutMs, () => others.some(isListed))
  world.coverage.hit('checked stalled-member-steps-aside')
}

/** Checks that a large write is sent only once over a slow link, and that a retried write is appended only once while all disks hang. */
export async function slownessDrill(world: World, plan: Plan, leader: KvMember, follower: KvMember): Promise<void> {
  await overSlowLink(world, plan, leader, follower)
  for (const { diskConditions } of world.members) Object.assign(diskConditions, HUNG)
  const { lastIndex } = leader.replica.status()
  const session = 0x64_6464
  for (let attempt = 0; attempt < 3; attempt++) {
    execute(leader, { ...SMALL_WRITE, stamp: { session, sequence: 1, firstUnanswered: 1 } }, 30)
    await pass(world, 50)
  }
  const { core } = leader.life
  if (core?.role !== 'leader' || core.lastIndex <= lastIndex) return
  const entries = core.entries(asIndex(lastIndex + 1), core.lastIndex, Infinity) ?? []
  const copies = entries.filter(({ type, payload }) => type === EntryType.command && decodeCommand(payload).type === 'delete').length
  if (copies > 1) violate(world, 'slowness-adds-no-work', `a retried write is in the log ${copies} times`)
  world.coverage.hit('checked slowness-adds-no-work')
}

async function overSlowLink(world: World, plan: Plan, leader: KvMember, { replica }: KvMember): Promise<void> {
  const { network } = world
  const { id, term } = leader.replica
  const links = [network.link(replica.id, id)]
  // Check the leader's link only without `retryMs`, because that option resends unacknowledged appends on purpose.
  if ((plan.core.retryMs ?? 0) === 0) links.push(network.link(id, replica.id))
  for (const link of links) link.appendLane = { bytesPerSecond: BYTES_PER_SECOND, freeAtMs: 0, sizes: [] }
  // Drop the first append, so that the leader starts to probe.
  network.filters = [{ from: id, to: replica.id, type: 'appendEntries', rate: 1 }]
  const command = encodeCommand({ type: 'put', stamp: null, key: KEY, value: new Uint8Array(LARGE_BYTES) })
  const write = new Tracked(replica.propose(command, { forward: true }))
  await pass(world, 1200)
  network.filters = []
  await holdsWithin(world, 2000, () => write.state !== 'pending')
  for (const { from, to, appendLane } of leader.replica.term === term ? links : []) {
    const copies = appendLane?.sizes.filter((bytes) => bytes > LARGE_BYTES).length ?? 0
    if (copies > 1) violate(world, 'slowness-adds-no-work', `member ${from} sent a large write to member ${to} ${copies} times`)
  }
}
