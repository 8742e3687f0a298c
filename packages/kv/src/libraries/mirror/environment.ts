import type { ClientQuery, ClientQueryAnswer, Suspensions } from '@balsa/machine/internal'
import type { Clock } from '@balsa/raft'
import type { WatchCall } from '../../api/calls/watch-call.js'
import type { MultiStepEnvironment } from '../../api/calls/budget.js'
import type { CallOptions, Selection, WatchOptions } from '../../api/store-types.js'

/** What mirrors need from their store. */
export interface MirrorEnvironment extends Omit<MultiStepEnvironment, 'store'> {
  readonly store: Pick<MultiStepEnvironment['store'], 'range' | 'leaseInfo'>
  /** The clock for ages, TTLs and background timers. It counts suspensions. The deadlines of calls use `clock` instead. */
  readonly mirrorClock: Clock
  readonly suspensions: Suspensions
  query(query: ClientQuery, options: CallOptions): Promise<ClientQueryAnswer>
  watch(selection: Selection, options: WatchOptions): WatchCall
}
