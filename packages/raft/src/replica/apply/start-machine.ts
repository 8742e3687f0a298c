import { type BalsaError, invariant } from '@balsa/util/internal'
import { LostLogError } from '../../core/lost-log.js'
import type { Storage } from '../../log/storage.js'
import type { StateMachine } from '../../ports/state-machine.js'
import { asIndex, EntryType } from '../../base/types.js'
import { isVersionMark, type MachineVersion } from '../versions/machine-version.js'
import { type LogPosition, START } from './apply-loop.js'
import { resumeOnDisk } from './disk-headers.js'
import { isOnDisk } from './disk-machine.js'
import { restoreMachine } from './restore-machine.js'

const READ_BYTES = 64 * 1024

/**
 * Prepares the state machine at start, and returns its last applied entry. An in-memory state is restored from the latest snapshot. A
 * durable state is restored only if an installed snapshot is ahead of it. Errors (fatal): STATE_MACHINE_FAILED, CORRUPT.
 *
 * A durable state is never ahead of its log (DurableState.logDurable), and the log is compacted only up to what is durable in the state. If
 * either rule is broken, one of the two was replaced by another copy, and neither can be trusted.
 */
export async function startMachine(machine: StateMachine, storage: Storage, version: MachineVersion): Promise<LogPosition> {
  const { snapshot, lastIndex } = storage.recovered
  const stored = machine.durable?.appliedIndex ?? 0
  const below = snapshot ?? START
  // A DiskMachine stores only the indexes of commands, and a snapshot often ends with a membership change or a new leader's entry.
  const held = isOnDisk(machine) && (await lacksNoCommand(storage, stored, below.index)) ? below.index : stored
  if (held > lastIndex) throw aheadOfLog(held, lastIndex)
  // Report the log's end first: a restore ends with a flush, which waits for that report.
  machine.durable?.logDurable(lastIndex)
  if (machine.durable === undefined || machine.durable === null || held < below.index) {
    await restoreMachine(machine, storage, snapshot, () => false, version)
    return { index: below.index, term: below.term, timeMs: below.timeMs }
  }
  if (isOnDisk(machine)) await resumeOnDisk(machine, storage, asIndex(held), version)
  if (held === below.index) return { index: below.index, term: below.term, timeMs: below.timeMs }
  const index = asIndex(held)
  const [entry] = await storage.readEntries(index, index, 1)
  invariant(entry !== undefined, 'the entries that the state has applied after the snapshot are in the log', { index })
  return { index, term: entry.term, timeMs: entry.timeMs }
}

/** Whether a state at `stored` is behind `index` only by entries that the log shows to hold no command. */
async function lacksNoCommand(storage: Storage, stored: number, index: number): Promise<boolean> {
  if (stored >= index) return false
  const entries = await storage.readEntries(asIndex(stored + 1), asIndex(index), READ_BYTES)
  return (
    entries.length === index - stored &&
    entries.every((entry) => entry.type === EntryType.noop || entry.type === EntryType.configuration || isVersionMark(entry))
  )
}

function aheadOfLog(held: number, lastIndex: number): BalsaError {
  return new LostLogError(
    `the state holds everything up to index ${held}, but the log ends at index ${lastIndex}: it was removed, or is an older copy`,
    'local',
  )
}
