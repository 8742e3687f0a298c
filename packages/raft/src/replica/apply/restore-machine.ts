import { BalsaError } from '@balsa/util/internal'
import type { SnapshotMeta } from '../../base/types.js'
import type { Storage } from '../../log/storage.js'
import type { StateMachine } from '../../ports/state-machine.js'
import { requireSessionSupport } from '../sessions/session-machine.js'
import type { MachineVersion } from '../versions/machine-version.js'
import { isOnDisk, refuseReference } from './disk-machine.js'
import { machineFailure } from './machine-failure.js'

async function* empty(): AsyncGenerator<Uint8Array> {}

/** Replaces the machine's whole state by the snapshot, or by the empty state. Errors: STATE_MACHINE_FAILED, CORRUPT, NEWER_VERSION. */
export async function restoreMachine(
  machine: StateMachine,
  storage: Storage,
  meta: SnapshotMeta | null,
  isStopped: () => boolean,
  version: MachineVersion,
): Promise<void> {
  const chunks = meta === null ? empty() : storage.snapshots.readState(meta)
  let broken: unknown = null
  async function* checked(): AsyncGenerator<Uint8Array> {
    try {
      let isFirst = true
      for await (const stored of chunks) {
        const chunk = isFirst ? version.read(stored) : stored
        if (chunk.length === 0 && stored.length > 0) continue
        if (isFirst) {
          requireSessionSupport(machine, chunk)
          refuseReference(machine, chunk)
        }
        isFirst = false
        if (isStopped()) throw new BalsaError('STOPPED', 'the replica stops')
        yield chunk
      }
    } catch (error) {
      broken = error
      throw error
    }
  }
  try {
    await (isOnDisk(machine) ? machine.restore(checked(), meta?.index) : machine.restore(checked()))
  } catch (error) {
    // A storage error is the root cause, so prefer it to the state machine's.
    throw broken instanceof BalsaError ? broken : machineFailure('restore', error)
  }
  // Fail even if the state machine swallowed the stream's error, because its state is incomplete.
  if (broken !== null) throw broken instanceof BalsaError ? broken : machineFailure('restore', broken)
  if (meta !== null) await machine.durable?.flush(meta.index)
}
