/** Decides what an exception from the state machine means for its member. */
import { BalsaError, messageOf } from '@balsa/util/internal'

const DISK_CODES: ReadonlySet<string> = new Set(['CORRUPT', 'DISK_FULL', 'IO_ERROR', 'NEWER_VERSION'])

/** Wraps an error of the state machine as fatal. Disk errors keep their own, more precise code. */
export function machineFailure(step: 'apply' | 'applyVersion' | 'restore' | 'snapshot' | 'flush', error: unknown): BalsaError {
  if (error instanceof BalsaError && DISK_CODES.has(error.code)) return error
  const text = messageOf(error)
  return new BalsaError('STATE_MACHINE_FAILED', `the state machine failed in ${step}: ${text}`, {
    hint: 'The member stopped to avoid diverging from the others. Fix the state machine and restart it.',
    cause: error,
  })
}

/** Wraps an error of `snapshot()`. State and log are intact, so it is fatal only if the state machine has thrown a fatal BalsaError. */
export function snapshotFailure(error: unknown): BalsaError {
  return error instanceof BalsaError && error.family === 'fatal' ? machineFailure('snapshot', error) : new SnapshotError(error)
}

export class SnapshotError extends BalsaError {
  constructor(cause: unknown) {
    super('UNAVAILABLE', `the state machine failed in snapshot: ${messageOf(cause)}`, {
      hint: 'The member keeps running. Until a snapshot succeeds, its log may grow, and it cannot send its state to a peer.',
      cause,
    })
  }
}
