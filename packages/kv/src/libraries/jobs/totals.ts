import { JOBS_ROOT, type RangeAnswer, type RangeQuery } from '@balsa/machine/internal'
import { pageOf, rangeQuery } from '../../api/calls/ranges.js'
import type { KeyValue, RangePage, RangeSelection, Selection } from '../../api/store-types.js'
import { endOf, Layout, queueAt } from './layout.js'
import { overdueSince } from './oldest.js'
import type { QueueCounts } from './types.js'

export type JobTotals = Omit<QueueCounts, 'workers'>

/** The maximum number of queues that `jobTotals` counts. It is bounded because the function runs synchronously. */
const MAX_QUEUES = 500

/** Sums the job counts of all queues outside namespaces, for a member's metrics. It reads the member's local state. */
export function jobTotals(query: (query: RangeQuery) => RangeAnswer, wallMs: number): JobTotals {
  const range = (keys: Selection, options: RangeSelection): RangePage =>
    pageOf(query({ ...rangeQuery(keys, options, false), includesExpired: true }), 0)
  const first = (keys: Selection, keysOnly = true): KeyValue | undefined => range(keys, { limit: 1, keysOnly }).entries[0]
  const totals = { waiting: 0, running: 0, dead: 0, oldestMs: 0 }
  for (let [from, left]: [string | null, number] = [JOBS_ROOT, MAX_QUEUES]; from !== null && left > 0; left--) {
    const { name, next } = queueAt(first({ from, to: endOf(JOBS_ROOT) })?.key)
    from = next
    if (name === null) continue
    const layout = new Layout(name, null)
    const count = (path: string): number => range(layout.under(path), { countOnly: true }).count
    const [jobs, running] = [count('job/'), count('working/')]
    totals.running += running
    totals.waiting += Math.max(0, jobs - running)
    totals.dead += count('dead/')
    const search = overdueSince(layout, jobs, (prefix) => first(layout.under(prefix), false))
    let step = search.next()
    while (step.done !== true) step = search.next(first(layout.between(...step.value)))
    totals.oldestMs = Math.max(totals.oldestMs, wallMs - step.value)
  }
  return totals
}
