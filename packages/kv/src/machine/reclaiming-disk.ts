import type { Clock } from '@balsa/raft'
import type { Backend, BackendDisk } from '../backend/backend.js'

const POLL_MS = 20
/** Without a leader the sweep makes no progress, and under constant compaction it never ends. */
const MAX_STALL_MS = 2000
const MAX_WAIT_MS = 60_000

/**
 * The backend's disk as operators expect it: a compaction returns before its blocks are removed, so a defragmentation first waits for
 * that. `sweepPosition` returns null when no compacted blocks are left.
 */
export function reclaimingDisk(backend: Backend, clock: Clock | null, sweepPosition: () => string | null): BackendDisk {
  const reclaim = async (): Promise<void> => {
    if (clock !== null) await swept(clock, sweepPosition)
    await backend.flush()
  }
  return {
    get usedBytes() {
      return backend.usedBytes
    },
    get totalBytes() {
      return backend.totalBytes ?? backend.usedBytes
    },
    get bufferedChanges() {
      return backend.bufferedChanges ?? 0
    },
    reclaim,
    verify: async (onProgress) => backend.verify?.(onProgress),
    defragment: () => reclaim().then(() => backend.defragment?.()),
  }
}

async function swept(clock: Clock, sweepPosition: () => string | null): Promise<void> {
  const startMs = clock.now()
  for (let movedAtMs = startMs; clock.now() < Math.min(movedAtMs + MAX_STALL_MS, startMs + MAX_WAIT_MS); ) {
    const position = sweepPosition()
    if (position === null) return
    await new Promise<void>((resolve) => void clock.setTimer(POLL_MS, resolve))
    if (sweepPosition() !== position) movedAtMs = clock.now()
  }
}
