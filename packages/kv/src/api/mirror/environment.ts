import type { Clock } from '@balsa/raft'
import type { WatchCall } from '../calls/watch-call.js'
import type { DailyEnvironment } from '../daily/budget.js'
import type { Selection, WatchOptions } from '../key-value-store.js'

/** What mirrors need from their store. */
export interface MirrorEnvironment extends DailyEnvironment {
  /** Measures ages and TTLs, and times background work. Deadlines of calls run on `clock`. */
  readonly mirrorClock: Clock
  /** The cluster version, if known. etcd counts as version 1. */
  readonly backend: { readonly clusterVersion?: number | undefined }
  watch(selection: Selection, options: WatchOptions): WatchCall
}
