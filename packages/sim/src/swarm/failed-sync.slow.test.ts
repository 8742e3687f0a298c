import { asIndex, asMemberId, asTerm, crc32, DurableStorage, foundingConfiguration, SeededRandom } from '@balsa/raft'
import { EntryType } from '@balsa/raft/internal'
import { expect, it } from 'vitest'
import { type DiskHooks, DiskPort } from '../disk/disk-port.js'
import { SimDisk } from '../disk/sim-disk.js'
import { Scheduler } from '../world/scheduler.js'
import { Tracked } from '../world/waiting.js'
import { GOOD_DISK, memberOf } from '../world/world.js'

const ENTRIES = 8
const random = new SeededRandom(1)

/**
 * Runs one process, which opens the log and appends `count` entries. Its fsync number `failingSync` fails, and the process dies before it
 * can clean up. Returns the last index, or null if the process died.
 */
async function runProcess(disk: SimDisk, count: number, failingSync = 0): Promise<number | null> {
  const scheduler = new Scheduler()
  const owner = { alive: true, paused: false, hold: () => undefined }
  const conditions = { ...GOOD_DISK, syncTailMs: 0 }
  let syncs = 0
  const hooks: DiskHooks = {
    random,
    conditions,
    crashHere: () => false,
    injected: () => void (owner.alive = false),
    outlasted: () => undefined,
    synced: () => void (conditions.syncErrorRate = ++syncs + 1 === failingSync ? 1 : 0),
    damaged: () => undefined,
  }
  const outcome = new Tracked(append(new DiskPort(scheduler, owner, disk, hooks), count))
  do await new Promise(setImmediate)
  while (owner.alive && scheduler.step(Infinity))
  if (!owner.alive) return null
  if (outcome.error !== null) throw outcome.error
  return outcome.value
}

async function append(fileSystem: DiskPort, count: number): Promise<number> {
  const storage = await DurableStorage.open({
    fileSystem,
    directory: fileSystem.disk.home,
    identity: { clusterId: 1, memberId: asMemberId(1) },
    initialConfiguration: foundingConfiguration([memberOf(1)]),
    crc32,
    incarnation: 1,
    segmentBytes: 4096,
  })
  const term = asTerm(1)
  const { lastIndex } = storage.recovered
  for (let sequence = 1; sequence <= count; sequence++) {
    const entries = [{ index: asIndex(lastIndex + sequence), term, type: EntryType.command, timeMs: 0, payload: Uint8Array.of(1) }]
    await storage.persist({ sequence, hardState: { term, votedFor: null }, entries, installSnapshot: null, compactBelow: null })
  }
  return lastIndex + count
}

it('keeps the log through a failed fsync, a restart and a power loss, whichever fsync fails', async () => {
  for (let failingSync = 2; failingSync <= 2 * ENTRIES; failingSync++) {
    for (let count = 1; count <= ENTRIES; count++) {
      const disk = new SimDisk('/m1')
      expect(await runProcess(disk, 2 * ENTRIES, failingSync)).toBeNull()
      disk.kill()
      const acknowledged = await runProcess(disk, count)
      expect(acknowledged).toBeGreaterThanOrEqual(count)
      disk.crash({ lost: 1, prefix: 0, subset: 0, torn: 0 }, random)
      await expect(runProcess(disk, 0), `fsync ${failingSync} failed, then ${count} entries`).resolves.toBe(acknowledged)
    }
  }
})
