/** Logging and metrics for a member that is not a store. Its messages and series are also the store's. */
import type { Clock, Replica } from '@balsa/raft'
import { APPLY_LOOP, CONNECTED, type Logger, type Meters, type StorageHealth } from '@balsa/raft/internal'
import { collectConsensus, replicaSeries } from './replica-series.js'
import { freeDiskBytes } from '../fs/disk-space.js'
import { exportHealth, metersOf, watchReplica } from './member-watch.js'

export class ReplicaMetrics {
  readonly meters: Meters
  readonly #metrics = replicaSeries()
  #collect = (): void => undefined

  constructor(clock: Clock, health: StorageHealth, directory: string) {
    const metrics = this.#metrics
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

  render(): string {
    return this.#metrics.registry.render()
  }
}
