import { BalsaError } from '@balsa/util/internal'
import type { StateMachine } from '../../ports/state-machine.js'
import type { AnyReplicaOptions } from '../options.js'
import { EXACTLY_ONCE_TAG } from '../sessions/session-format.js'
import { SessionMachine } from '../sessions/session-machine.js'
import { MachineVersion, MAX_MACHINE_VERSION } from '../versions/machine-version.js'
import { type AnyStateMachine, DiskMachine, isDiskStateMachine } from './disk-machine.js'

/** Returns the application's state machine as the replica drives it. Throws CONFIG. */
export function wrapMachine<Result, Query, Answer>(
  options: AnyReplicaOptions<Result, Query, Answer>,
): StateMachine<unknown, Query, Answer> {
  const { stateMachine, exactlyOnce = false } = options
  for (const name of ['commandVersion', 'applyVersion', 'stateFingerprint'] as const) {
    if (!['undefined', 'function'].includes(typeof stateMachine[name])) throw new BalsaError('CONFIG', `${name} must be a method`)
  }
  const adapted = isDiskStateMachine(stateMachine) ? new DiskMachine(stateMachine) : stateMachine
  if (exactlyOnce === false) return adapted
  requireRoomForHeaders(stateMachine, 'exactlyOnce')
  return new SessionMachine(adapted, EXACTLY_ONCE_TAG, exactlyOnce === true ? null : exactlyOnce)
}

/** Throws CONFIG. */
export function versionOf(machine: AnyStateMachine): MachineVersion {
  const { machineVersion = 1 } = machine
  if (!Number.isInteger(machineVersion) || machineVersion < 1 || machineVersion > MAX_MACHINE_VERSION) {
    const found = `${String(machineVersion)} of type ${typeof machineVersion}`
    throw new BalsaError('CONFIG', `machineVersion must be a whole number from 1 to ${MAX_MACHINE_VERSION}, not ${found}`)
  }
  if (machineVersion > 1) requireRoomForHeaders(machine, 'machineVersion')
  return new MachineVersion(machineVersion)
}

/** A `DurableState` writes its own references and may send its own files, so the replica has no place for its headers. */
function requireRoomForHeaders(machine: AnyStateMachine, feature: string): void {
  if (isDiskStateMachine(machine) || (machine.durable ?? null) === null) return
  throw new BalsaError('CONFIG', `${feature} does not support a state machine with a DurableState`, { hint: 'Implement DiskStateMachine.' })
}
