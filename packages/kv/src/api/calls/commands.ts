import { BalsaError } from '@balsa/raft'
import type { WriteCommand } from '../../model/command.js'
import type { CommandResult } from '../../model/result.js'
import type { CallOptions } from '../store-types.js'
import type { CallName } from './call-options.js'

/** A write command before it is given its session and sequence number. */
export type Draft = WriteCommand & { readonly stamp: null }

/** Holds a position in the write queue for a call that must send other requests before its write. Later writes wait behind it. */
export interface Reservation {
  /** Runs `write`. The first write that it starts synchronously takes the reserved position; any others queue as usual. */
  fill<Result>(write: () => Result): Result
  /** Cancels the reservation, unless a write has already filled it. */
  release(): void
}

/** Sends raw commands, for calls that need one command on a current cluster but several requests on an older cluster or etcd. */
export interface Commands {
  /** Returns false if the cluster version is known to be too old for the feature. */
  mayHave(rule: 'keyExpiry' | 'lockCommand' | 'windowCounters'): boolean
  /** Whether the server applies the writes in flight in the order of their calls. etcd does not. */
  readonly keepsOrder: boolean
  reserve(): Reservation
  /** Sends the command exactly once. */
  write<Result>(call: CallName, options: CallOptions, map: (result: CommandResult) => Result, draft: () => Draft): Promise<Result>
}

/** Whether the error means that the cluster does not support the command. */
export const isUnavailable = (error: unknown): boolean =>
  error instanceof BalsaError && (error.code === 'FEATURE_UNAVAILABLE' || error.code === 'UNSUPPORTED')
