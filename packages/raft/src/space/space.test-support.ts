import { ManualClock } from '../testing/memory/manual-clock.js'
import { MemoryFileSystem } from '../testing/memory/memory-file-system.js'
import { SeededRandom } from '../testing/memory/seeded-random.js'
import { SpaceKeeper } from './space-keeper.js'

/** Returns the space of a member whose state is in memory. */
export function logSpaceOf(freeBytes: () => number | null, clock = new ManualClock(), fileSystem = new MemoryFileSystem()): SpaceKeeper {
  const keeper = new SpaceKeeper(clock, () => undefined)
  void keeper.open({ fileSystem, directory: '/data', random: new SeededRandom(1), freeBytes })
  keeper.start()
  keeper.nonWaiting = fileSystem
  return keeper
}
