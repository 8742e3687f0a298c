/** What a scenario may do. The search visits every state that a cluster can reach within these bounds. */
import type { CoreOptions } from '../../packages/raft/src/core/options.js'
import type { Action } from './actions.js'

/**
 * A pause that is longer than every timer of the core. Time passes only in such pauses and in a leader's few ticks, so a member has
 * finitely many states.
 */
export const LONG_PAUSE_MS = 10_000_000

/** The time that passes in a `wait`. */
export const WAIT_MS = 2000

/** A membership change, or a configuration that is proposed as an entry, which users of `RaftCore` can do. */
export type Change =
  | { readonly remove: readonly number[]; readonly add: readonly number[] }
  | { readonly voters: readonly number[]; readonly outgoing: readonly number[] }

/** An action before the search begins. The messages to the members in `reaches` are then delivered in order, and the others are lost. */
export interface Preparation {
  readonly member: number
  readonly action: Action
  readonly reaches: readonly number[]
}

export interface Bounds {
  /** The members 1 to `voters` are the initial configuration. */
  readonly voters: number
  readonly witnesses: readonly number[]
  /** How many further members wait to be added. */
  readonly spares: number
  readonly preparation: readonly Preparation[]
  /** The highest term. */
  readonly terms: number
  /** The members that may campaign for each term, by term. For a term that is not listed, all may. */
  readonly candidates: Readonly<Record<number, readonly number[]>>

  // How often each event may happen, in the whole cluster.
  readonly proposals: number
  readonly reads: number
  readonly crashes: number
  readonly transfers: number
  readonly snapshots: number
  readonly lostLogs: number
  /** The membership changes that a leader may be asked for, in this order. */
  readonly changes: readonly Change[]
  /** The time that may pass on a leader, in this order. Its timers fire after each period. */
  readonly ticksMs: readonly number[]
  /** Whether time passes only on the leader of term 1. */
  readonly ticksOnlyFirstLeader: boolean

  /** Whether a write, or the opening, verification or restore of a snapshot, ends at any later step, rather than at once. */
  readonly hasSlowDisks: boolean
  /** Whether a message is lost once its receiver has stored a higher term. That shrinks searches of many terms. */
  readonly losesOldTerms: boolean
  readonly options: SearchedOptions
}

export type SearchedOptions = Required<
  Pick<
    CoreOptions,
    | 'preVote'
    | 'checkQuorum'
    | 'leaseReads'
    | 'noop'
    | 'commitNotifyMs'
    | 'maxEntriesPerMessage'
    | 'snapshotChunkBytes'
    | 'snapshotWindowBytes'
  >
>

/** Raft as in the paper. Pre-vote, check-quorum and delays only refuse or postpone steps, so most scenarios are stricter without them. */
export const PLAIN: SearchedOptions = {
  preVote: false,
  checkQuorum: false,
  leaseReads: null,
  noop: true,
  commitNotifyMs: 0,
  maxEntriesPerMessage: 8192,
  snapshotChunkBytes: 25,
  snapshotWindowBytes: 25,
}

export const DEFAULT_BOUNDS: Bounds = {
  voters: 3,
  witnesses: [],
  spares: 0,
  preparation: [],
  terms: 2,
  candidates: {},
  proposals: 0,
  reads: 0,
  crashes: 0,
  transfers: 0,
  snapshots: 0,
  lostLogs: 0,
  changes: [],
  ticksMs: [],
  ticksOnlyFirstLeader: false,
  hasSlowDisks: false,
  losesOldTerms: false,
  options: PLAIN,
}

/** The numbers from 1 to `count`. */
export const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at + 1)

export const hasSnapshots = ({ snapshots, preparation }: Bounds): boolean =>
  snapshots > 0 || preparation.some(({ action }) => action.type === 'snapshot')

export const idsOf = (bounds: Bounds): number[] => upTo(bounds.voters + bounds.spares)
