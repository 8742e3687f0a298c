/** How a layer above, which has typed programs, runs its state machines on a host. */
import type { StateMachine } from '@balsa/raft'
import type { GroupClient, GroupService, Logger } from '@balsa/raft/internal'
import type { SupervisedReplica } from '../replica/supervised-replica.js'
import type { HostOptions } from './host-types.js'

/** The key of a host's method that returns a group's portable client. */
export const PORTABLE_CLIENT: unique symbol = Symbol('portable client')

export interface WithPortableClient {
  readonly [PORTABLE_CLIENT]: (name: string) => GroupClient
}

/** The program's part of one member. */
export interface ProgramMember {
  /** Called at the start, and after each repair. */
  readonly newMachine: () => StateMachine
  /** Called once the member has opened. */
  start(member: SupervisedReplica): GroupService
}

export type HostedProgram = (directory: string, logger: Logger) => ProgramMember

/** A host runs either the application's state machines, or a program. */
export type AnyHostOptions<Result, Query, Answer> = Omit<HostOptions<Result, Query, Answer>, 'stateMachine'> & {
  readonly machines: { readonly create: HostOptions<Result, Query, Answer>['stateMachine'] } | { readonly program: HostedProgram }
}
