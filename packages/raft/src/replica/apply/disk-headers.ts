/**
 * A machine on disk stores only its own state. What the replica adds to it, the required version and the session table, is in the headers
 * of the replica's snapshots. A start that keeps the machine's files reads those headers, and replays the log up to the machine's index.
 */
import { BalsaError, invariant } from '@balsa/util/internal'
import { asIndex, EntryType, type LogIndex } from '../../base/types.js'
import type { Storage } from '../../log/storage.js'
import type { StateMachine } from '../../ports/state-machine.js'
import { hasTag, Lookahead } from '../sessions/session-format.js'
import { requireSessionSupport, SessionMachine } from '../sessions/session-machine.js'
import { isVersionMark, type MachineVersion } from '../versions/machine-version.js'
import { REFERENCE, refuseReference } from './disk-machine.js'

const READ_BYTES = 1024 * 1024
/** Enough for every tag that a snapshot may begin with. */
const HEAD_BYTES = 64

/** The headers for a reference to the machine's files. Call it between two batches. */
export function referenceHeaders(machine: StateMachine, version: MachineVersion): Uint8Array[] {
  return machine instanceof SessionMachine ? [...version.header, machine.header()] : version.header
}

/** Rebuilds what the replica knew when the machine had applied the entry at `index`. Errors (fatal): CONFIG, CORRUPT, NEWER_VERSION. */
export async function resumeOnDisk(machine: StateMachine, storage: Storage, index: LogIndex, version: MachineVersion): Promise<void> {
  const { snapshot } = storage.recovered
  if (snapshot !== null) await readHeaders(machine, version, storage.snapshots.readState(snapshot), index <= snapshot.index)
  for (let from = (snapshot?.index ?? 0) + 1; from <= index;) {
    const entries = await storage.readEntries(asIndex(from), index, READ_BYTES)
    invariant(entries.length > 0, 'the entries that the state has applied after the snapshot are in the log', { from })
    from += entries.length
    for (const entry of entries) {
      if (isVersionMark(entry)) version.read(entry.payload)
      else if (entry.type === EntryType.command) {
        requireSessionSupport(machine, entry.payload)
        if (machine instanceof SessionMachine) machine.replay(entry)
      }
    }
  }
}

async function readHeaders(
  machine: StateMachine,
  version: MachineVersion,
  state: AsyncIterable<Uint8Array>,
  isAtSnapshot: boolean,
): Promise<void> {
  const chunks = state[Symbol.asyncIterator]()
  try {
    const ahead = new Lookahead(chunks)
    const head = await ahead.read(HEAD_BYTES)
    // The table of a reference includes the next command, which this machine has lost and would never get.
    if (isAtSnapshot && machine instanceof SessionMachine) refuseReference(machine, head)
    const rest = version.read(head.subarray(hasTag(head, REFERENCE) ? REFERENCE.length : 0))
    requireSessionSupport(machine, rest)
    if (machine instanceof SessionMachine) await machine.readHeader(ahead.from(head.length - rest.length))
  } catch (error) {
    // A machine that uses neither header needs nothing from a damaged snapshot.
    if (machine instanceof SessionMachine || version.own > 1 || !(error instanceof BalsaError && error.code === 'CORRUPT')) throw error
  } finally {
    await chunks.return?.()
  }
}
