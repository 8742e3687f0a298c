/** What the calls between hosts need from their host. */
import type { BalsaError } from '@balsa/util/internal'
import type { MemberId } from '../../base/types.js'
import { DEFAULT_MAX_UNCOMMITTED_BYTES } from '../../core/options.js'
import type { ReplicaSettings } from '../../member/options.js'
import type { Clock, Random } from '../../ports/clock.js'
import type { CallOptions } from '../../replica/calls/calls.js'
import { DEFAULT_LIMITS } from '../../replica/options.js'
import type { Replica } from '../../replica/replica.js'
import type { ResultCodec } from '../../replica/sessions/session-table.js'
import type { GroupList } from '../group-list.js'
import type { HostLink } from '../group-transport.js'

/** The options that a host's groups share, as far as they concern its calls. */
export interface CallSettings {
  /** Carries queries, their answers and what they throw. It throws INVALID for a value that it cannot carry. */
  readonly values: ResultCodec<unknown>
  /** Carries the results of commands. */
  readonly results: ResultCodec<unknown>
  readonly exactlyOnce: boolean
  readonly maxCommandBytes: number
  /** How many calls may be pending for one group. */
  readonly maxPendingCalls: number
  /** How many bytes of commands may wait for a group that no member serves. */
  readonly maxWaitingBytes: number
}

/** A host's calls have the limits of its members. Results travel as they are stored for `exactlyOnce`, or else like any other value. */
export function callSettingsOf<Result>(
  { exactlyOnce = false, limits, core }: Pick<ReplicaSettings<Result, unknown, unknown>, 'exactlyOnce' | 'limits' | 'core'>,
  values: ResultCodec<unknown>,
): CallSettings {
  const { maxCommandBytes, maxPendingProposals } = { ...DEFAULT_LIMITS, ...limits }
  return {
    values,
    results: typeof exactlyOnce === 'object' ? exactlyOnce : values,
    exactlyOnce: exactlyOnce !== false,
    maxCommandBytes,
    maxPendingCalls: maxPendingProposals,
    maxWaitingBytes: core?.maxUncommittedBytes ?? DEFAULT_MAX_UNCOMMITTED_BYTES,
  }
}

/** Serves the requests of a layer above a member's replica, such as the commands and queries of a typed program. */
export interface GroupService {
  /** Must settle by `untilMs`. Throws UNSUPPORTED if only a member with another program can serve the request. */
  serve(request: Uint8Array, limit: { readonly untilMs: number }): Promise<Uint8Array>
}

export interface CallPorts {
  readonly clock: Clock
  readonly random: Random
  /** The name of this host. */
  readonly name: string
  readonly link: Pick<HostLink, 'hostNamed' | 'versionOf' | 'send' | 'flush'>
  readonly list: Pick<GroupList, 'groups'>
  readonly heartbeatIntervalMs: number
  readonly calls: CallSettings
  /** Resolves when the list has every change that was recorded before the call. */
  catchUp(options: CallOptions): Promise<void>
  /** Like `catchUp`, but gives up soon if the hosts have no majority. */
  tryToCatchUp(options: CallOptions & { readonly untilMs: number }): Promise<void>
  /** Whether the list has caught up since the host's start. */
  isListRecent(): boolean
  /** The lowest `machineVersion` of the state machines that this process has created, if any. */
  machineVersion(): number | undefined
  /** Returns this host's member with that id, or why it does not run: STOPPED if it has failed, and otherwise UNAVAILABLE. */
  memberWith(id: MemberId): Replica | BalsaError
  serviceOf(id: MemberId): GroupService | undefined
}
