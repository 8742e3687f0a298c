/** Logging and metrics for a member that is not a store. Its messages and series are also the store's. */
import type { Clock, Replica } from '@balsa/raft'
import { APPLY_LOOP, CONNECTED, type Logger, type Meters, type Outcome, type StorageHealth } from '@balsa/raft/internal'
import { collectConsensus, replicaSeries } from './replica-series.js'
import { freeDiskBytes } from '../fs/disk-space.js'
import { type LoopDelayMonitor, loopDelayGauge, monitorLoopDelay } from './loop-delay.js'
import { labelPair, MetricsPage, Registry } from './registry.js'
import { exportHealth, metersOf, watchReplica } from './member-watch.js'

/** The key of the method by which a host reaches {@link ReplicaMetrics.addTo} of a replica. */
export const ADD_METRICS: unique symbol = Symbol('addMetrics')

export interface Metered {
  [ADD_METRICS](page: MetricsPage, group: string | null): void
}

export class ReplicaMetrics {
  readonly meters: Meters
  readonly #metrics = replicaSeries()
  readonly #clock: Clock
  readonly #succeeded = this.#metrics.proposals.series({ outcome: 'ok' })
  /** The series of the whole process, which a host reports once and not for each group. */
  readonly #process = new Registry()
  readonly #loopDelay = loopDelayGauge(this.#process)
  /** Runs from the first scrape until the replica stops, so that an application without a scraper pays nothing for it. */
  #monitor: LoopDelayMonitor | null = null
  /** The replica, until it has stopped. */
  #running: Replica | null = null
  #collect = (): void => undefined

  constructor(clock: Clock, health: StorageHealth, directory: string) {
    const metrics = this.#metrics
    this.#clock = clock
    this.meters = metersOf(metrics, clock)
    exportHealth(health, metrics)
    metrics.registry.collect(() => {
      metrics.diskFree.set({}, freeDiskBytes(directory) ?? Number.NaN)
      this.#collect()
    })
  }

  /** Starts logging and measuring a replica. Call it for each replica that the member opens. */
  watch(replica: Replica, logger: Logger): void {
    watchReplica(replica, this.#metrics, logger)
    this.#running = replica
    void replica.closed.then(() => {
      if (this.#running !== replica) return
      this.#monitor?.stop()
      this.#monitor = null
      this.#running = null
    })
    replica[APPLY_LOOP].afterApply = (commands, durationMs) => {
      this.#metrics.applyLatency.observe(durationMs / 1000)
      this.#metrics.appliedCommands.increment({}, commands)
    }
    this.#collect = () => {
      const status = replica.status()
      const isRunning = status.state === 'running'
      collectConsensus(this.#metrics, isRunning ? status : { ...status, role: 'follower', leaderId: null })
      this.#metrics.peersUp.set({}, isRunning ? replica[CONNECTED].size : 0)
    }
  }

  /** Records the time from a proposal to its result. */
  readonly committed = (durationMs: number): void => this.#metrics.commitLatency.observe(durationMs / 1000)

  /** Counts one of the application's commands. */
  readonly proposed = (outcome: Outcome): void => {
    if (outcome === 'ok') this.#succeeded.value += 1
    else this.#metrics.proposals.increment({ outcome })
  }

  render(): string {
    const page = new MetricsPage()
    this.addTo(page, null)
    return page.text()
  }

  /** A group's series get its name as a label. Most kinds of peer message never occur in a group, so their series are left out at 0. */
  addTo(page: MetricsPage, group: string | null): void {
    const { registry, messagesSent, bytesSent, messagesReceived, bytesReceived } = this.#metrics
    if (group !== null) return registry.addTo(page, labelPair('group', group), [messagesSent, bytesSent, messagesReceived, bytesReceived])
    if (this.#running !== null) this.#monitor ??= monitorLoopDelay(this.#loopDelay, this.#clock)
    this.#monitor?.collect()
    registry.addTo(page)
    this.#process.addTo(page)
  }
}
