/** What happens to a cluster during a transfer. A seed enables only some of it, so that rare combinations occur (swarm testing). */
import type { SeededRandom } from '@balsa/raft'
import { damageSectors } from '../faults/state-damage.js'
import type { SimMember } from '../world/sim-member.js'
import type { Milestone } from './milestones.js'
import { ELECTION_MS, INSTALLED_FILE, type TransferCluster } from './transfer-cluster.js'

export interface Scene {
  readonly cluster: TransferCluster
  readonly random: SeededRandom
  readonly damage: Damage
  /** A member that needs a snapshot. */
  readonly receiver: SimMember
  /** A member that needs none. It is not the leader, if there is a choice. */
  readonly other: SimMember
}

/** Damages the files of at most one member, and knows whether that member may depend on its peers for a repair. */
export class Damage {
  readonly #cluster: TransferCluster
  #member: SimMember | null = null
  #isDamaged = (): boolean => false
  /** Set when a member has lost its state. A bare quorum may then lack any copy, so the next check keeps all members. */
  needsPeers = false

  constructor(cluster: TransferCluster) {
    this.#cluster = cluster
  }

  /** A repair needs a second member with the whole state, and cluster version 3. */
  #allows(member: SimMember): boolean {
    const { members, plan } = this.#cluster
    const isRepairable = plan.clusterVersion >= 3 && plan.founders >= 3 && members.every(({ isWitness }) => !isWitness)
    return isRepairable && member.running && !this.needsPeers && (this.#member ?? member) === member
  }

  /** Flips a bit of the member's snapshot. As long as the member runs, it can write the file again without help. */
  snapshot(member: SimMember, random: SeededRandom): void {
    const found = this.#cluster.newestFile(member, INSTALLED_FILE)
    // A member that is still restoring has no intact state in memory.
    const isApplied = member.life?.core?.inner.appliedIndex === member.life?.core?.commitIndex
    if (found === null || !isApplied || !this.#allows(member)) return
    found.file.flip(random.int(found.file.durable.size), random.int(8))
    member.damaged = true
    this.#member = member
    this.#isDamaged = () => member.disk.durableNames().some((name) => member.disk.durableFile(name) === found.file)
  }

  tables(member: SimMember, random: SeededRandom): void {
    if (!this.#allows(member) || !damageSectors(member, random)) return
    member.damaged = true
    this.#member = member
    this.needsPeers = true
  }

  /** Must be called before the script ends a process. */
  ending(member: SimMember): void {
    this.needsPeers ||= member === this.#member && this.#isDamaged()
  }

  crash(member: SimMember): void {
    this.ending(member)
    this.#cluster.world.crash(member, 'by the script')
  }
}

const slow = (random: SeededRandom): number => ELECTION_MS * random.pick([1, 3, 8, 20])
const sender = ({ cluster, other }: Scene): SimMember => cluster.leader() ?? other
const anyMember = ({ cluster, random }: Scene): SimMember => random.pick(cluster.members)

function restart({ damage }: Scene, member: SimMember): void {
  if (member.life === null) return
  damage.crash(member)
  member.start()
}

/** Each happens once, before a transfer or at one of its milestones. */
export const EVENTS: Readonly<Record<string, (scene: Scene) => unknown>> = {
  write: ({ cluster, random }) => cluster.write(random.pick([1, 1, 5, 20])),
  handOver: ({ cluster, other }) => cluster.handOver(other),
  handOverToReceiver: ({ cluster, receiver }) => cluster.handOver(receiver),
  touchMembership: ({ cluster }) => cluster.touchMembership(),
  raiseVersion: ({ cluster }) => cluster.raiseVersion(),
  snapshotSender: (scene) => scene.cluster.snapshot(sender(scene), scene.random.pick([0, 100])),
  snapshotAny: (scene) => scene.cluster.snapshot(anyMember(scene), scene.random.pick([0, 100])),
  loseSnapshot: (scene) => scene.cluster.loseSnapshot(sender(scene), scene.random.pick([0, 100])),
  damageSnapshot: (scene) => scene.damage.snapshot(sender(scene), scene.random),
  damageTables: (scene) => scene.damage.tables(sender(scene), scene.random),
  damagePartialFile: ({ cluster, random, damage, receiver }) => {
    if (receiver.life === null) return
    damage.crash(receiver)
    const file = cluster.newestFile(receiver, /\.part$/)?.file
    if (file !== undefined && file.durable.size > 0) file.flip(random.int(file.durable.size), random.int(8))
    receiver.start()
  },
  restartSender: (scene) => restart(scene, sender(scene)),
  restartOther: (scene) => restart(scene, scene.other),
  restartReceiver: (scene) => restart(scene, scene.receiver),
  stop: async (scene) => {
    const member = anyMember(scene)
    scene.damage.ending(member)
    if (member.stop()) await scene.cluster.until(2000, () => member.life === null)
  },
  pause: async (scene) => {
    const { cluster, random } = scene
    const member = anyMember(scene)
    cluster.world.pause(member)
    await cluster.until(slow(random))
    cluster.world.resume(member)
  },
  idle: ({ cluster, random }) => cluster.until(random.pick([300, 300, 300, 3000, 3000, 12_000, 65_000])),
}

/** Each begins when the receiver returns, and lasts until the faults freeze. A slow link outlasts that. */
export const CONDITIONS: Readonly<Record<string, (scene: Scene) => unknown>> = {
  slowSync: (scene) => (anyMember(scene).diskConditions.syncMinMs = scene.random.pick([20, 100])),
  slowCalls: (scene) => Object.assign(anyMember(scene).diskConditions, { slowCallRate: 0.5, slowCallMs: 50 }),
  slowDirectory: (scene) => (anyMember(scene).diskConditions.slowDirectoryMs = slow(scene.random)),
  slowReceipt: ({ receiver, random }) => Object.assign(receiver.diskConditions, { slowReceiptMs: slow(random), slowAtEnd: random.bool() }),
  slowCapture: (scene) => (scene.cluster.machineOf(sender(scene)).captureMs = slow(scene.random)),
  slowRestore: ({ cluster, receiver, random }) =>
    (cluster.machineOf(receiver)[random.bool() ? 'beforeRestoreMs' : 'afterRestoreMs'] = slow(random)),
  slowLink: ({ cluster, random }) => (cluster.lane.bytesPerMs = cluster.plan.chunkBytes / random.pick([20, 20, 300, 300, 1500, 4000])),
  lossyLink: ({ cluster }) => Object.assign(cluster.world.network.conditions, { lossRate: 0.1, duplicateRate: 0.1, lateCopyMs: 3000 }),
  fullReceiver: (scene) => leaveSpace(scene, scene.receiver),
  fullSender: (scene) => leaveSpace(scene, sender(scene)),
}

/** The condition that prolongs the step after each milestone, so that an event can overtake that step. */
export const DELAY_AFTER: Readonly<Record<Milestone, string>> = {
  begun: 'slowCapture',
  captured: 'slowDirectory',
  chunk: 'slowReceipt',
  lastChunk: 'slowReceipt',
  received: 'slowDirectory',
  installed: 'slowRestore',
  restored: 'slowSync',
}

/** Leaves less free space than a copy of the state needs. */
function leaveSpace({ cluster: { plan }, random }: Scene, { disk }: SimMember): void {
  if (plan.samplesSpace) disk.capacityBytes = disk.fileBytes + Math.floor(plan.stateBytes * random.pick([0, 0.5, 0.9]))
}
