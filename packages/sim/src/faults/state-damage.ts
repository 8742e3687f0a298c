/** Damage to the bytes of the storage engine's files. */
import { StoredState } from '@balsa/engine/internal'
import { keyToString } from '@balsa/machine/internal'
import { crc32, ManualClock, type SeededRandom } from '@balsa/raft'
import { DiskPort } from '../disk/disk-port.js'
import type { SimFile } from '../disk/sim-file.js'
import type { SimMember } from '../world/sim-member.js'
import { GOOD_DISK } from '../world/world.js'

const SECTOR_BYTES = 512
/** The smallest record that may be chosen for corruption. A shorter one could match other bytes of a file by chance. */
const MIN_RECORD_BYTES = 8

function filesOf({ disk, tables: { directory } }: SimMember): SimFile[] {
  const names = disk.exists(directory) ? disk.list(directory).filter((name) => name.endsWith('.seg') || name === 'MANIFEST') : []
  return names.flatMap((name) => disk.file(`${directory}/${name}`) ?? []).filter(({ durable }) => durable.size > 0)
}

/** Flips a bit, or overwrites a sector with zeros or with another sector, in a few files. Returns false if the member has no files. */
export function damageSectors(victim: SimMember, random: SeededRandom): boolean {
  const files = random.shuffle(filesOf(victim)).slice(0, 1 + random.int(4))
  for (const file of files) {
    const sectors = Math.ceil(file.durable.size / SECTOR_BYTES)
    // Prefer the last sectors, because newer bytes are more likely to be in use.
    const start = SECTOR_BYTES * (sectors - 1 - random.int(random.pick([Math.min(3, sectors), sectors])))
    const old = file.read(start, SECTOR_BYTES)
    if (random.bool()) file.flip(start + random.int(old.length), random.int(8))
    else {
      const other = random.bool() ? file.read(SECTOR_BYTES * random.int(sectors), SECTOR_BYTES) : new Uint8Array(0)
      for (const [at, byte] of old.entries())
        for (let bit = 0; bit < 8; bit++) if (((byte ^ (other[at] ?? 0)) & (1 << bit)) !== 0) file.flip(start + at, bit)
    }
  }
  if (files.length > 0) victim.tables.recordDamage()
  return files.length > 0
}

/** The records of the current keys in the files of a stopped member. Takes no virtual time. */
async function storedRecords({ world, disk, diskHooks, tables }: SimMember): Promise<string[]> {
  const reader = { alive: true, paused: false, hold: () => undefined }
  const fileSystem = new DiskPort(world.scheduler, reader, disk, { ...diskHooks, conditions: GOOD_DISK, crashHere: () => false })
  const state = await StoredState.open({ fileSystem, directory: tables.directory, clock: new ManualClock(), crc32 })
  const entries = state?.reader.page('current', { from: '', to: null }, 100) ?? []
  return entries.map(({ value }) => keyToString(value)).filter(({ length }) => length >= MIN_RECORD_BYTES)
}

/** Corrupts a different value on each of the stopped members, chosen from the values that all of them have. Returns the victims. */
export async function damageValues(members: readonly SimMember[], random: SeededRandom): Promise<SimMember[]> {
  const stored = await Promise.all(members.map(storedRecords))
  const common = random.shuffle((stored[0] ?? []).filter((record) => stored.every((records) => records.includes(record))))
  return members.filter((member, index) => {
    const record = common[index]
    if (record === undefined) return false
    for (const file of filesOf(member)) {
      const text = keyToString(file.read(0, file.durable.size))
      for (let at = text.indexOf(record); at >= 0; at = text.indexOf(record, at + 1)) file.flip(at + record.length - 1, 0)
    }
    member.tables.recordDamage()
    return true
  })
}
