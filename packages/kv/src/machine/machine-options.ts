import { BalsaError, type Clock, type Crc32 } from '@balsa/raft'
import type { Backend } from '../backend/backend.js'
import type { WatchLimits } from '../watch/hub.js'
import { MAX_CLUSTER_VERSION, MIN_CLUSTER_VERSION } from '../model/cluster-version.js'

/** How a command about very many keys is spread over turns of the event loop. What it does and answers does not depend on it. */
export interface LongCommands {
  /** A command about more keys than that is long; 4 KiB of the values that it reads weigh as much as a key. Default 1024: some ms. */
  readonly keys?: number
  /** Keys between two places where it may be interrupted, about. Default 256. */
  readonly stepKeys?: number
  /** Asked there: whether it is the turn of others. Default: by the clock. For simulations, in which a turn takes no time. */
  readonly isTurnOver?: () => boolean
}

export interface KvStateMachineOptions {
  /**
   * Lets the event loop breathe while a snapshot is streamed or restored. Without it only the other side of the stream decides the pace.
   */
  readonly clock?: Clock
  /** Used by nobody else. One that survives the process is gone on with where it is. Default: in memory. */
  readonly backend?: Backend
  /**
   * Superseded revisions that are kept until they are compacted anyway; 0 = none, so that the state is the living keys alone. The same on
   * all members: it decides what commands do. Default: 100,000 at cluster version 1, then no limit (`LeaderDuty` compacts by age).
   */
  readonly maxHistoryRevisions?: number
  /** Asks for a snapshot after this many bytes of commands; never when absent. */
  readonly snapshotAfterBytes?: number
  /** Keeps the cluster version at or below this value, so that members can be rolled back. Default: the highest supported. */
  readonly maxClusterVersion?: number | undefined
  /** A faster CRC-32 than the portable default, for the state hash. */
  readonly crc32?: Crc32
  readonly watch?: WatchLimits
  /**
   * A read that is sorted by something else than keys, and has to hold more than that in memory, is refused with TOO_LARGE: keys, values
   * (unless it wants keys only, and sorts by something else) and 160 bytes each. With a limit, up to twice as many entries and 4096 more,
   * of 32 MiB together, are held; without one all. Default 512 MiB.
   */
  readonly maxSortBytes?: number
  /** The heap that sorted ranges and read-only transactions may hold together; more is refused with TOO_LARGE. Default: no limit. */
  readonly maxReadHeapBytes?: number
  /** Only with a clock; else every command is done in one turn. */
  readonly longCommands?: LongCommands
}

/** A value above what this release supports holds nothing down. */
export function maxClusterVersionOf({ maxClusterVersion = MAX_CLUSTER_VERSION }: KvStateMachineOptions): number {
  if (!Number.isInteger(maxClusterVersion) || maxClusterVersion < MIN_CLUSTER_VERSION)
    throw new BalsaError('INVALID', `maxClusterVersion must be an integer of at least ${MIN_CLUSTER_VERSION}, got ${maxClusterVersion}`)
  return Math.min(maxClusterVersion, MAX_CLUSTER_VERSION)
}
