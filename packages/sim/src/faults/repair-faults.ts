/** Corruption that self-repair must undo. The disk faults `bitFlip` and `lostFile` sometimes delegate to these faults. */
import { ByteReader } from '@balsa/util/internal'
import type { SimFile } from '../disk/sim-file.js'
import type { SimMember } from '../world/sim-member.js'
import type { Arena } from './fault.js'
import { damageSectors, damageValues } from './state-damage.js'

const BATCH_HEADER_BYTES = 56
/** The size of an entry's record, without the payload. */
const RECORD_BYTES = 41
/** The maximum number of log records that a member writes by itself at startup. */
const STARTUP_RECORDS = 3

function record({ world }: Arena, victim: SimMember, fault: string): void {
  victim.damaged = true
  world.coverage.hit(`disk ${fault}`)
  world.trace.add(world.nowMs, victim.id, `fault ${fault}`)
}

/** Corrupts the data files of one member, or a different value on every member. Returns whether it injected a fault. */
export function damageState(arena: Arena, victim: SimMember): boolean {
  if (!arena.plan.durableState) return false
  // Corrupt every member only if all have finished starting once, because a repair needs the identity file.
  const hitsAll = isPlainCluster(arena) && arena.random.bool() && arena.world.members.every(({ incarnation }) => incarnation !== 0)
  const { world, random } = arena
  if (!hitsAll) {
    const isHit = damageSectors(victim, random)
    if (isHit) record(arena, victim, 'damaged state')
    return isHit
  }
  arena.survival.isExhausted = true
  for (const member of world.members) {
    world.crash(member, 'all states are damaged')
    arena.restartLater(member, 1 + random.next() * 1000)
  }
  world.scheduler.unsettled = true
  damageValues(world.members, random).then(
    (victims) => victims.forEach((member) => record(arena, member, 'damaged every state')),
    (error: unknown) => world.fail(error),
  )
  return true
}

/** Whether the cluster has a fixed set of healthy members that all support the repair protocol, as these faults require. */
const isPlainCluster = ({ world, plan }: Arena): boolean =>
  plan.service?.upgrade !== true &&
  plan.rates.change === 0 &&
  world.members.length === plan.size &&
  plan.size >= 3 &&
  world.members.every(({ lost }) => !lost)

/** Yields the entries that start a batch, extend the log, and are followed by a durable batch. */
function* entrySites({ disk }: SimMember): Generator<{ file: SimFile; offset: number; index: number; term: number }> {
  for (const name of disk.durableNames().filter((each) => /\.(?:log|wal)$/.test(each))) {
    const file = disk.durableFile(name)
    for (let at = 1; file !== undefined && at < file.batches.length - 2; at++) {
      const before = file.batches[at - 1]?.records.at(-1)
      const { records = [], offset = 0 } = file.batches[at] ?? {}
      const [first] = records
      if (first?.type === 'entry' && before?.type === 'entry' && before.index + 1 === first.index) yield { file, offset, ...first }
    }
  }
}

/** Damages a different entry on every member and stops them all, so that no leader can help. */
export function damageEveryLog(arena: Arena): boolean {
  const { world, random } = arena
  if (!isPlainCluster(arena)) return false
  const logs = world.members.map(({ disk }) => disk.durableLog())
  const chosen = new Map<number, { file: SimFile; offset: number }>()
  for (const member of world.members) {
    const sites = [...entrySites(member)].filter(
      ({ index, term }) => !chosen.has(index) && logs.every((log) => index > log.snapshotIndex && log.termAt(index) === term),
    )
    if (sites.length === 0) return false
    const site = random.pick(sites)
    chosen.set(site.index, site)
  }
  arena.survival.isExhausted = true
  for (const member of world.members) {
    world.crash(member, 'all logs are damaged')
    record(arena, member, 'damaged every log')
    arena.restartLater(member, random.next() * 1000)
  }
  for (const { file, offset } of chosen.values()) file.flip(offset + BATCH_HEADER_BYTES + random.int(RECORD_BYTES), random.int(8))
  return true
}

/** Returns the position in `victim`'s log (a record sequence number) that `peer` has stored on its disk, or 0. */
function rememberedSequence(peer: SimMember, victim: SimMember): number {
  const file = peer.disk.durableFile('peer-positions')
  if (file === undefined) return 0
  const reader = new ByteReader(file.read(4, Infinity))
  const row = (): number[] => [reader.varint('id'), reader.varint('term'), reader.varint('sequence')]
  for (row(); reader.remaining > 0;) {
    const [id, , sequence = 0] = row()
    if (id === victim.id) return sequence
  }
  return 0
}

/** Copies the victim's directory now. Once every peer has seen the victim's log grow further, rolls the directory back to that copy. */
export function rollBack(arena: Arena, victim: SimMember): boolean {
  const { world, random, plan } = arena
  const { storage } = victim.repair
  if (!isPlainCluster(arena) || plan.core.preVote === false || !victim.running || victim.life?.port.busy !== 0 || storage === null)
    return false
  const { sequence } = storage.durablePosition
  const { incarnation } = victim
  const restore = victim.disk.checkpoint()
  const attempt = (): void => {
    if (!isPlainCluster(arena) || !arena.survival.mayLose(victim) || victim.incarnation !== incarnation) return
    const isKnown = world.members.every((peer) => peer === victim || rememberedSequence(peer, victim) > sequence + STARTUP_RECORDS)
    if (!isKnown) return arena.later(500, attempt)
    world.crash(victim, 'is rolled back')
    record(arena, victim, 'rolled back')
    restore()
    victim.tables.wipe()
    arena.survival.isExhausted = true
    victim.repair.generation++
    victim.repair.isRolledBack = true
    arena.restartLater(victim, random.next() * 1000)
  }
  attempt()
  return true
}
