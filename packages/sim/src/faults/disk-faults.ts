import { SECTOR_BYTES } from '../disk/wal-reader.js'
import type { DiskConditions } from '../disk/disk-port.js'
import type { SimFile } from '../disk/sim-file.js'
import type { SimMember } from '../world/sim-member.js'
import { GOOD_DISK } from '../world/world.js'
import { type Arena, duration, type Fault } from './fault.js'
import { damageEveryLog, damageState, rollBack } from './repair-faults.js'

/** Changes one member's disk conditions for `forMs`. */
function forAWhile(arena: Arena, name: string, victim: SimMember, change: Partial<DiskConditions>, forMs: number): void {
  const { world } = arena
  const usual: DiskConditions = { ...GOOD_DISK, ...arena.plan.disk }
  world.coverage.hit(`fault ${name}`)
  world.trace.add(world.nowMs, victim.id, `fault ${name}`, 0, Math.round(forMs))
  Object.assign(victim.diskConditions, change)
  arena.later(forMs, () => {
    for (const key of Object.keys(change) as (keyof DiskConditions)[]) Object.assign(victim.diskConditions, { [key]: usual[key] })
  })
}

export const slowDisk: Fault = (arena) => {
  const { random } = arena
  const victim = random.pick(arena.world.members)
  // The fsyncs that begin in the next half second hang for several seconds.
  if (random.bool(0.3)) forAWhile(arena, 'hungDisk', victim, { syncMinMs: 3000 + random.int(4000), syncAtOnceRate: 0 }, 500)
  else forAWhile(arena, 'slowDisk', victim, { syncMinMs: 5 * 600 ** random.next() }, duration(arena))
}

export const diskFull: Fault = (arena) => {
  forAWhile(arena, 'diskFull', arena.random.pick(arena.world.members), { full: true }, 500 + arena.random.next() * 5000)
}

export const readErrors: Fault = (arena) => {
  forAWhile(
    arena,
    'readErrors',
    arena.random.pick(arena.world.members),
    { readErrorRate: 0.001 * 300 ** arena.random.next() },
    duration(arena),
  )
}

export const writeErrors: Fault = (arena) => {
  forAWhile(
    arena,
    'writeErrors',
    arena.random.pick(arena.world.members),
    { writeErrorRate: 0.001 * 100 ** arena.random.next() },
    duration(arena),
  )
}

/** Fails fsyncs as Linux does: the dirty pages are dropped, and the next fsync succeeds. */
export const syncErrors: Fault = (arena) => {
  forAWhile(
    arena,
    'syncErrors',
    arena.random.pick(arena.world.members),
    { syncErrorRate: 0.002 * 250 ** arena.random.next() },
    duration(arena),
  )
}

function drawSpare(arena: Arena): SimMember | null {
  const candidates = arena.world.members.filter((member) => !member.out && arena.survival.mayLose(member))
  return candidates.length === 0 ? null : arena.random.pick(candidates)
}

export const lostWrite: Fault = (arena) => {
  const victim = drawSpare(arena)
  if (victim === null) return
  victim.willBeCorrupted = true
  victim.diskConditions.nextWriteLost = true
}

export const misdirectedWrite: Fault = (arena) => {
  const victim = drawSpare(arena)
  if (victim === null) return
  victim.willBeCorrupted = true
  victim.diskConditions.nextWriteMisdirected = true
}

/**
 * Flips one bit on disk, in the log, a header or a snapshot. In the log it picks a batch that is followed by a durable batch, because
 * corruption of the last batch is indistinguishable from a torn write until the sync marker is durable.
 */
export const bitFlip: Fault = (arena) => {
  const { world, random } = arena
  const victim = drawSpare(arena)
  if (victim === null) return
  if ((random.bool(0.3) && damageEveryLog(arena)) || (random.bool(0.3) && damageState(arena, victim))) return
  const kind = random.pick(['log', 'log', 'snap', 'snap', 'identity'])
  const names = victim.disk.durableNames().filter((each) => kindOf(each) === kind)
  if (names.length === 0) return
  const name = random.pick(names)
  const file = victim.disk.durableFile(name)
  const place = file === undefined ? null : placeOfFlip(arena, name, file)
  if (file === undefined || place === null) return
  victim.damaged = true
  file.flip(place, random.int(8))
  world.coverage.hit(`disk bitFlip ${kind}`)
  world.trace.add(world.nowMs, victim.id, 'fault bitFlip', 0, place, 0, name)
  restartSometimes(arena, victim)
}

/** Returns a file's extension, or its name if it has none. `snapshot` is normalized to `snap`, and `wal` to `log`. */
const kindOf = (name: string): string =>
  name
    .slice(name.lastIndexOf('.') + 1)
    .replace('snapshot', 'snap')
    .replace('wal', 'log')

function placeOfFlip(arena: Arena, name: string, file: SimFile): number | null {
  const { random } = arena
  if (kindOf(name) !== 'log') return file.durable.size === 0 ? null : random.int(file.durable.size)
  if (random.bool(0.1)) return random.int(64)
  const provable = file.batches.slice(0, -1)
  if (provable.length === 0) return null
  const batch = random.pick(provable)
  return batch.offset + random.int(Math.min(batch.sizeBytes, SECTOR_BYTES))
}

/** Crashes a member and deletes one of its files before it restarts. */
export const lostFile: Fault = (arena) => {
  const { world, random } = arena
  const victim = drawSpare(arena)
  if (victim === null) return
  if (random.bool() && rollBack(arena, victim)) return
  if (victim.life !== null) world.crash(victim, 'loses a file')
  const names = victim.disk.durableNames().filter((name) => isNoticed(victim, name))
  arena.restartLater(victim, random.next() * 1000)
  if (names.length === 0) return
  // Favour snapshots, which are far fewer than segments.
  const snapshots = names.filter((each) => kindOf(each) === 'snap')
  const name = random.pick(snapshots.length > 0 && random.bool() ? snapshots : names)
  victim.damaged = true
  victim.disk.loseFile(name)
  world.coverage.hit(`disk lostFile ${kindOf(name)}`)
  world.trace.add(world.nowMs, victim.id, 'fault lostFile', 0, 0, 0, name)
}

/** Whether the member can detect this file's loss. It detects the loss of the newest segment only if the previous segment was closed. */
function isNoticed(victim: SimMember, name: string): boolean {
  if (kindOf(name) === 'snap') return true
  if (kindOf(name) !== 'log') return false
  const logs = victim.disk.durableNames().filter((other) => kindOf(other) === 'log')
  if (logs.at(-1) !== name) return true
  const before = logs.at(-2)
  return before !== undefined && victim.disk.durableFile(before)?.batches.at(-1)?.kind === 3
}

function restartSometimes(arena: Arena, victim: SimMember): void {
  if (victim.life === null || arena.random.bool(0.3)) return
  arena.later(arena.random.next() * 500, () => {
    if (victim.life === null) return
    arena.world.crash(victim, 'after damage')
    arena.restartLater(victim, arena.random.next() * 1000)
  })
}
