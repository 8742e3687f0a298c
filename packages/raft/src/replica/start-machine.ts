import { LostLogError } from '../core/lost-log.js'
import { type BalsaError, invariant } from '../base/errors.js'
import type { Storage } from '../log/storage.js'
import type { StateMachine } from '../ports/state-machine.js'
import { asIndex } from '../base/types.js'
import { type LogPosition, restoreMachine, START } from './apply-loop.js'

/**
 * Prepares the state machine at start, and returns its last applied entry. An in-memory state is restored from the latest snapshot. A
 * durable state is restored only if an installed snapshot is ahead of it. Errors (fatal): STATE_MACHINE_FAILED, CORRUPT.
 *
 * A durable state is never ahead of its log (DurableState.logDurable), and the log is compacted only up to what is durable in the state. If
 * either rule is broken, one of the two was replaced by another copy, and neither can be trusted.
 */
export async function startMachine(machine: StateMachine, storage: Storage): Promise<LogPosition> {
  const { snapshot, lastIndex } = storage.recovered
  const held = machine.durable?.appliedIndex ?? 0
  const below = snapshot ?? START
  if (held > lastIndex) throw aheadOfLog(held, lastIndex)
  // Report the log's end first: a restore ends with a flush, which waits for that report.
  machine.durable?.logDurable(lastIndex)
  if (machine.durable === undefined || machine.durable === null || held < below.index) {
    await restoreMachine(machine, storage, snapshot, () => false)
    return { index: below.index, term: below.term, timeMs: below.timeMs }
  }
  if (held === below.index) return { index: below.index, term: below.term, timeMs: below.timeMs }
  const index = asIndex(held)
  const [entry] = await storage.readEntries(index, index, 1)
  invariant(entry !== undefined, 'the entries that the state has applied after the snapshot are in the log', { index })
  return { index, term: entry.term, timeMs: entry.timeMs }
}

function aheadOfLog(held: number, lastIndex: number): BalsaError {
  return new LostLogError(
    `the state holds everything up to index ${held}, but the log ends at index ${lastIndex}: it was removed, or is an older copy`,
    'local',
  )
}
