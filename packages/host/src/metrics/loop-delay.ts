/** Measures how late the event loop runs its timers. */
import { monitorEventLoopDelay } from 'node:perf_hooks'
import type { Clock } from '@balsa/raft'
import type { Gauge, Registry } from './registry.js'

const QUANTILES = ['p50', 'p99', 'max'] as const
const RESOLUTION_MS = 200
const WINDOW_MS = 30_000
const NANOSECONDS = 1e9

type DelayGauge = Gauge<{ readonly quantile: typeof QUANTILES }>

export const loopDelayGauge = (registry: Registry): DelayGauge =>
  registry.gauge('balsa_event_loop_delay_seconds', 'Event loop delay over the last 30 to 60 seconds.', { quantile: QUANTILES })

export interface LoopDelayMonitor {
  /** Sets the gauge to the worse delay of the current and previous window, so that a scraper with a 30 s interval sees every stall. */
  readonly collect: () => void
  readonly stop: () => void
}

export function monitorLoopDelay(gauge: DelayGauge, clock: Pick<Clock, 'setTimer' | 'defer'>): LoopDelayMonitor {
  const histogram = monitorEventLoopDelay({ resolution: RESOLUTION_MS })
  histogram.enable()
  // The histogram measures the time between ticks of the sampling timer. The delay is the excess over its interval.
  const seconds = (nanoseconds: number): number =>
    histogram.count === 0 ? 0 : Math.max(0, nanoseconds / NANOSECONDS - RESOLUTION_MS / 1000)
  const measure = () => ({ p50: seconds(histogram.percentile(50)), p99: seconds(histogram.percentile(99)), max: seconds(histogram.max) })
  let before = measure()
  const endWindow = (): void => {
    timer = clock.setTimer(WINDOW_MS, endWindow)
    // After a stall the sampling timer is due as well. Let it record the stall first.
    clock.defer(() => {
      before = measure()
      histogram.reset()
    })
  }
  let timer = clock.setTimer(WINDOW_MS, endWindow)
  return {
    collect: () => {
      const current = measure()
      for (const quantile of QUANTILES) gauge.set({ quantile }, Math.max(before[quantile], current[quantile]))
    },
    stop: () => {
      timer.cancel()
      histogram.disable()
    },
  }
}
