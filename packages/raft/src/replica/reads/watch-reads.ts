import type { Clock } from '../../ports/clock.js'
import type { StateMachine } from '../../ports/state-machine.js'
import type { Driver } from '../driver.js'

type WatchedDriver = Pick<Driver, 'core' | 'applyLoop' | 'reads' | 'schedule'>

/** Sends a dummy read while this follower has watches. The leader then replicates to it without delay, as to any follower with reads. */
export function readWhileWatched(driver: WatchedDriver, machine: StateMachine, clock: Clock, heartbeatIntervalMs: number): void {
  let nextAtMs = -Infinity
  driver.applyLoop.listeners.push(() => {
    if (driver.core.role !== 'follower' || machine.isWatched?.() !== true || clock.now() < nextAtMs) return
    nextAtMs = clock.now() + heartbeatIntervalMs / 2
    driver.reads.add({}, () => null).catch(() => undefined)
    driver.schedule()
  })
}
