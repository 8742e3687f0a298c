import { BalsaError } from '@balsa/raft'
import type { WriteCommand } from '../../model/command.js'
import type { CommandResult } from '../../model/result.js'
import type { CallOptions } from '../store-types.js'
import type { CallName } from './call-options.js'

/** A write command before it is given its session and sequence number. */
export type Draft = WriteCommand & { readonly stamp: null }

/** A place in the order of writes, for a call that has to prepare its write with other requests. Later writes wait for it. */
export interface Reservation {
  /** The first write that `write` starts, before it returns, takes the place. Later calls get no special place. */
  fill<Result>(write: () => Result): Result
  /** Gives the place up, unless it was filled. */
  release(): void
}

/** For calls that take one command on a current cluster, and fall back to several requests on an older one or on etcd. */
export interface Commands {
  /** False if the cluster is known to lack the rule. */
  mayHave(rule: 'keyExpiry' | 'lockCommand'): boolean
  reserve(): Reservation
  /** Sends the command exactly once. */
  write<Result>(call: CallName, options: CallOptions, map: (result: CommandResult) => Result, draft: () => Draft): Promise<Result>
}

/** Whether a command was refused because the cluster does not have it. */
export const isUnavailable = (error: unknown): boolean =>
  error instanceof BalsaError && (error.code === 'FEATURE_UNAVAILABLE' || error.code === 'UNSUPPORTED')
