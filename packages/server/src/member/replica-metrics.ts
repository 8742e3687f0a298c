/** Logging and metrics for a member that is not a store. It reuses the store's messages and series for Raft, peers and the disk. */
import { freeDiskBytes } from '@balsa/host/internal'
import type { Clock, Replica } from '@balsa/raft'
import { APPLY_LOOP, CONNECTED, type Meters, type StorageHealth } from '@balsa/raft/internal'
import type { Logger } from '../base/logger.js'
import { collectConsensus } from '../base/metrics/collect.js'
import { createMemberMetrics } from '../base/metrics/member-metrics.js'
import { exportHealth, metersOf, watchReplica } from './member-watch.js'

/** The series that apply to a member without a store. The others would always be zero. */
const SERIES =
  /^(?:# \w+ )?balsa_(?:role|members|has_leader|term|(?:commit|applied|snapshot)_index|commit_duration|apply_batch|applied_commands|log_|follower_lag|elections|pre_votes|leader_changes|automatic_transfers|peer|disk_|corruptions|repairs|snapshots_).*\n/gm

export class ReplicaMetrics {
  readonly meters: Meters
  readonly #metrics = createMemberMetrics()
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
    return this.#metrics.registry.render().match(SERIES)?.join('') ?? ''
  }
}
