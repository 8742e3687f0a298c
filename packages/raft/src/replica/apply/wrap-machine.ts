import { BalsaError } from '../../base/errors.js'
import type { StateMachine } from '../../ports/state-machine.js'
import type { AnyReplicaOptions } from '../options.js'
import { EXACTLY_ONCE_TAG } from '../sessions/session-format.js'
import { SessionMachine } from '../sessions/session-machine.js'
import { DiskMachine, isDiskStateMachine } from './disk-machine.js'

/** Returns the application's state machine as the replica drives it. Throws CONFIG. */
export function wrapMachine<Result, Query, Answer>(
  options: AnyReplicaOptions<Result, Query, Answer>,
): StateMachine<unknown, Query, Answer> {
  const { stateMachine, exactlyOnce = false } = options
  const adapted = isDiskStateMachine(stateMachine) ? new DiskMachine(stateMachine) : stateMachine
  if (exactlyOnce === false) return adapted
  if (!isDiskStateMachine(stateMachine) && (stateMachine.durable ?? null) !== null) throw needsOwnSnapshots('exactlyOnce')
  return new SessionMachine(adapted, EXACTLY_ONCE_TAG, exactlyOnce === true ? null : exactlyOnce)
}

/** A `DurableState` writes its own references and may send its own files, so the replica has no place for its headers. */
const needsOwnSnapshots = (feature: string): BalsaError =>
  new BalsaError('CONFIG', `${feature} does not support a state machine with a DurableState`, { hint: 'Implement DiskStateMachine.' })
