/** Applies the commands with which a leader logs the wall time. key-clock.ts has the rule. */
import { hasRule } from '@balsa/raft/internal'
import type { TableReader } from '../backend/backend.js'
import type { ClockReading } from '../model/command.js'
import type { ClusterState } from './cluster-state.js'
import { firstKeyClock, withReading } from './key-clock.js'
import { listedForMs, listsOverdueKeys } from './leases.js'
import { finalDowntimeClock, withOldReading } from './legacy/downtime-clock.js'

/** Whether the reading is of the current term, and of the type that the cluster version uses. Any other is ignored. */
export const isCurrentReading = ({ type, term }: ClockReading, { version, epochs }: ClusterState): boolean =>
  hasRule(version, 'keyExpiry') && type === (hasRule(version, 'wallDeadlines') ? 'wallClock' : 'clock') && epochs.at(-1)?.term === term

export const setsClockBack = (reading: ClockReading, { keyClock }: ClusterState): boolean =>
  reading.type === 'wallClock' && keyClock !== undefined && reading.offsetMs < keyClock.offsetMs

/** Returns the cluster's state after a current reading. */
export function withClockReading(cluster: ClusterState, reading: ClockReading, timeMs: number, tables: TableReader): ClusterState {
  const { keyClock, oldClock, version } = cluster
  const epoch = cluster.epochs.at(-1)?.number ?? 0
  if (reading.type === 'clock') return { ...cluster, oldClock: withOldReading(oldClock, epoch, reading.wallMs, timeMs, version) }
  const { offsetMs } = reading
  if (keyClock !== undefined) {
    // The leader sees that the offset has not changed, and logs it again.
    const mustWait = setsClockBack(reading, cluster) && listsOverdueKeys(tables, timeMs, keyClock.shiftMs)
    const listedMs = listedForMs(tables, timeMs, keyClock.shiftMs)
    return { ...cluster, keyClock: withReading(keyClock, epoch, mustWait ? keyClock.offsetMs : offsetMs, listedMs) }
  }
  // Without any clock, only a salvage can have left listed keys. Their shift is lost, so all become due and are listed again.
  if (oldClock === undefined) return { ...cluster, keyClock: firstKeyClock(epoch, offsetMs, 0, listedForMs(tables, timeMs, 0)) }
  const last = finalDowntimeClock(oldClock, epoch, offsetMs)
  return { ...cluster, oldClock: last, keyClock: firstKeyClock(epoch, offsetMs, last.downtimeMs, last.downtimeMs) }
}
