import type { Deadline, Host, HostCallOptions, HostOptions, NodeReplica } from '@balsa/node/internal'
import type { ReadOptions } from '@balsa/raft'
import type { DeadlineOptions } from '../defaults.js'
import type { ReplicatedStatus } from '../instance.js'
import type { Definition } from '../program.js'
import type { ProgramCalls } from '../program-calls.js'

/** The options of a host that concern only an application's own state machine. */
export type MachineOption = 'stateMachine' | 'exactlyOnce' | 'forwarding' | 'divergenceCheckMs' | 'busyPolling'

/** Options of `Host.open` for a program that runs once for each tenant. */
export interface ProgramHostOptions<State, Defined, Named = unknown>
  extends Omit<HostOptions, MachineOption | 'maxClusterVersion'>,
    Pick<DeadlineOptions, 'deadlineMs'>,
    Definition<State, Defined, Named> {}

/**
 * The calls of one tenant, on any host. They wait through elections, moves and restores, and need only a majority of the tenant's group.
 * They throw GROUP_UNKNOWN if there is no such group, and also once it is deleted, even if another takes its name. During a deploy, they
 * throw FEATURE_UNAVAILABLE if no member of the group has this host's version.
 */
export interface Tenant<Defined, Named = unknown> extends ProgramCalls<Defined, Named> {}

/** A host's own member of a tenant's group. A move or a restore closes it. */
export interface TenantMember<State> extends Pick<NodeReplica, 'backup' | 'closed'> {
  /** Returns a copy of what `reader` selects from the state, as `read` of `replicate` does. */
  read<Value>(reader: (state: State) => Value, options?: ReadOptions & Deadline): Promise<Value>
  /** This member's view of the group, and of how its program fits the state. */
  status(): ReplicatedStatus
}

/** A host that runs a program once for each tenant. A tenant is a group, so `create`, `move` and the other calls manage tenants. */
export interface ProgramHost<State, Defined, Named = unknown> extends Omit<Host, 'client' | 'group'> {
  /**
   * Returns the calls of a tenant, which work whether or not this host has a member of its group.
   * @throws INVALID.
   */
  tenant(name: string): Tenant<Defined, Named>
  /**
   * Returns this host's member of a tenant's group. It waits while a new member copies the group.
   * @throws GROUP_UNKNOWN, GROUP_ELSEWHERE, DEADLINE, or STOPPED with the error that stopped the member as its `cause`.
   */
  group(name: string, options?: HostCallOptions): Promise<TenantMember<State>>
}
