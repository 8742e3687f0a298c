/** Creates, checks and closes the state machines of `Replica.open`. */
import type { StateMachine } from '@balsa/raft'
import { type AnyStateMachine, checkDiskState, isDiskStateMachine, type ReplicaSettings } from '@balsa/raft/internal'
import { configError } from '../cluster-options.js'
import type { MachineSource } from './node-member.js'

/** Checks at run time that the state machine has its required methods. */
function requireMethods(stateMachine: Partial<AnyStateMachine> | undefined): void {
  const methods = ['apply', 'query', 'snapshot', 'restore'] as const
  const missing = methods.filter((method) => typeof stateMachine?.[method] !== 'function')
  if (missing.length > 0) throw configError(`stateMachine has no ${missing.join(', ')}`)
}

/** Checks a state machine that the application has created itself, before the directory is locked. */
export function checkInstance(stateMachine: StateMachine): void {
  requireMethods(stateMachine)
  if ((stateMachine.durable ?? null) === null) return
  throw configError(
    'stateMachine must be a function for state on disk, so that its files are opened only while dataDir is locked',
    'Pass stateMachine: () => new YourMachine(), and open the files in that call.',
  )
}

export type MachineFactory<Result, Query, Answer> = () =>
  | AnyStateMachine<Result, Query, Answer>
  | Promise<AnyStateMachine<Result, Query, Answer>>

/** Creates the first state machine. The caller holds the directory's lock. */
export async function openMachine<Result, Query, Answer>(
  given: StateMachine<Result, Query, Answer> | MachineFactory<Result, Query, Answer>,
  settings: Omit<ReplicaSettings<Result, Query, Answer>, 'stateMachine'>,
): Promise<MachineSource<Result, Query, Answer>> {
  const create = typeof given === 'function' ? given : () => given
  const first = await create()
  requireMethods(first)
  if (isDiskStateMachine(first)) checkDiskState(first)
  const unused = [first]
  // A state machine with files of its own is never created twice. Its member reopens only to join, before it has applied anything.
  const keepsFiles = (first.durable ?? null) !== null
  return {
    kind: 'replica',
    // Allow repairs only if the state machine keeps no files of its own. A repair would have to discard them, but cannot know them.
    reopens: typeof given === 'function' && !keepsFiles,
    settings: async () => ({ ...settings, stateMachine: keepsFiles ? first : (unused.pop() ?? (await create())) }),
    close: () => (isDiskStateMachine(first) ? first.durable.close?.() : undefined),
  }
}
