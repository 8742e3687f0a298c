import type { Clock } from '@balsa/raft'
import type { WatchCall } from '../../api/calls/watch-call.js'
import type { ConvenienceEnvironment } from '../../api/convenience/budget.js'
import type { Selection, WatchOptions } from '../../api/store-types.js'

/** What mirrors need from their store. */
export interface MirrorEnvironment extends ConvenienceEnvironment {
  /** The clock for ages, TTLs and background timers. The deadlines of calls use `clock` instead. */
  readonly mirrorClock: Clock
  /** The cluster version, if known. etcd counts as version 1. */
  readonly backend: { readonly clusterVersion?: number | undefined }
  watch(selection: Selection, options: WatchOptions): WatchCall
}
