/** Finds how long a queue's work has been overdue. It does no I/O, so that the metrics can run it synchronously. */
import type { KeyValue } from '../../api/store-types.js'
import { endOf, type Layout, recordOf, type ScheduleState, type TickData, timeOf, type Token } from './layout.js'

/** Each priority takes one read, so only this many are inspected. */
const MAX_PRIORITIES = 32

/** The prefixes whose first keys `overdueSince` starts from. */
export const FIRST_KEYS = ['todo/now/', 'todo/at/', 'working/', 'worker/', 'schedule', 'started'] as const

export function lastStarted({ started, lastMs }: ScheduleState, entry: KeyValue | undefined): TickData | undefined {
  // A tick after `lastMs` was recorded before the schedule was rewound.
  const ticks = [started, recordOf<TickData>(entry)].flatMap((tick) => (tick && tick.scheduledAtMs <= (lastMs ?? 0) ? [tick] : []))
  return ticks.sort((a, b) => b.scheduledAtMs - a.scheduledAtMs)[0]
}

/** Returns the time since which the oldest work could have started, or Infinity. It yields ranges of paths, and takes their first keys. */
export function* overdueSince(
  layout: Layout,
  jobs: number,
  first: (prefix: (typeof FIRST_KEYS)[number]) => KeyValue | undefined,
): Generator<readonly [from: string, to: string], number, KeyValue | undefined> {
  const timed = first('todo/at/')
  const times = timed === undefined ? [] : [timeOf(layout.pathOf(timed.key))]
  for (let [ready, left] = [first('todo/now/'), MAX_PRIORITIES]; ready !== undefined && left > 0; left--) {
    const path = layout.pathOf(ready.key)
    const parts = path.split('/')
    times.push(timeOf(path))
    const next = parts.length > 4 ? endOf(`todo/now/${parts[2]}/`) : 'todo/now/9'
    ready = next > path ? yield [next, endOf('todo/now/')] : undefined
  }
  const state = recordOf<ScheduleState>(first('schedule'))
  if (state !== null && first('worker/') !== undefined) {
    times.push(state.nextMs ?? Infinity)
    // A tick waits behind an earlier one. Its own time says nothing, because it may have replaced many others.
    if (jobs > 1) times.push(lastStarted(state, first('started'))?.nextMs ?? recordOf<Token>(first('working/'))?.startedMs ?? Infinity)
  }
  return Math.min(...times)
}
