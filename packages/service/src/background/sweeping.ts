/** Waits for the work that the leader's `advance` commands do in steps: deleting expired keys, and deleting compacted history. */
import type { ServiceSettings } from '../service-options.js'

type Settings = Pick<ServiceSettings, 'machine' | 'clock'>

const POLL_MS = 10
/** Every command does some of that work, and the leader proposes one at least twice a second while any is left. */
const STALLED_MS = 2000

/** Runs `compact` once the expired keys are deleted, and waits until what it has compacted is gone. Gives up if the log stands still. */
export async function untilSwept(settings: Settings, compact: () => Promise<void>): Promise<void> {
  const { machine } = settings
  // The keys of a busy store never stop expiring, so wait only for a backlog from before this call.
  const { timeMs } = machine
  if (!(await until(settings, () => !machine.isOverdue(undefined, timeMs)))) return
  try {
    await compact()
  } catch {
    return
  }
  const { compactedRevision } = machine.history
  // The size limit can begin the next compaction in the command that ends this one.
  await until(settings, () => !machine.history.isSweeping || machine.history.cutRevision > compactedRevision)
}

async function until({ machine, clock }: Settings, isDone: () => boolean): Promise<boolean> {
  for (let progress = { index: machine.appliedIndex, atMs: clock.now() }; !isDone();) {
    const isWorking = machine.appliedIndex !== progress.index || machine.isInLongCommand
    if (isWorking) progress = { index: machine.appliedIndex, atMs: clock.now() }
    if (clock.now() - progress.atMs > STALLED_MS) return false
    await new Promise<void>((resolve) => void clock.setTimer(POLL_MS, resolve))
  }
  return true
}
