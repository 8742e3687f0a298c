import type { Clock, Timer } from '@balsa/raft'

/**
 * Calls `sweep` every so often, behind the input of its turn: after a pause of this process, or a burst of thousands of connections, what
 * clients have sent in time is heard before they are cut for their silence.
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
