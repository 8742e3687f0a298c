import type { Clock, Timer } from '@balsa/raft'

/**
 * Calls `sweep` periodically, after pending input has been read. After a process pause or a burst of connections, data that arrived in time
 * is therefore read before the sweep could close its connection as silent.
 */
export function sweepEvery(clock: Pick<Clock, 'setTimer' | 'defer'>, intervalMs: number, sweep: () => void): Timer {
  let isOver = false
  let timer: Timer
  const wait = (): void => {
    timer = clock.setTimer(intervalMs, () => clock.defer(run))
  }
  const run = (): void => {
    if (!isOver) sweep()
    if (!isOver) wait()
  }
  wait()
  return {
    cancel: () => {
      isOver = true
      timer.cancel()
    },
  }
}
