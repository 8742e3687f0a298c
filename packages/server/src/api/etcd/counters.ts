/** etcd counters that have no counterpart among Balsa's own metrics. */
import { metricHeader } from '@balsa/host/internal'
import type { OperationOutcome } from '@balsa/machine/internal'
import { BalsaError, type ErrorCode } from '@balsa/raft'

/** A read that takes longer counts as slow. etcd repeats a ReadIndex request after this time. */
const SLOW_READ_MS = 500
const NO_QUORUM: ReadonlySet<ErrorCode> = new Set(['DEADLINE', 'NO_LEADER', 'NOT_LEADER', 'LEADERSHIP_LOST', 'UNAVAILABLE'])

export class EtcdCounters {
  readonly operations = { put: 0, delete: 0, range: 0, txn: 0 }
  readonly health = { success: 0, failures: 0 }
  #slowReads = 0
  #failedReads = 0

  countTxn(responses: readonly OperationOutcome[]): void {
    this.operations.txn++
    for (const response of responses) {
      if (response.type === 'txn') this.countTxn(response.outcome.responses)
      else this.operations[response.type]++
    }
  }

  countRead(tookMs: number): void {
    if (tookMs > SLOW_READ_MS) this.#slowReads++
  }

  countFailedRead(error: unknown): void {
    if (error instanceof BalsaError && NO_QUORUM.has(error.code)) this.#failedReads++
  }

  render(lateHeartbeats: number): string {
    const counter = (name: string, help: string, value: number): string => `${metricHeader(name, 'counter', help)}\n${name} ${value}\n`
    return [
      ...Object.entries(this.operations).map(([type, count]) =>
        counter(`etcd_mvcc_${type}_total`, `Operations of type ${type} through etcd's API.`, count),
      ),
      counter('etcd_server_health_success', 'Requests for /health that succeeded.', this.health.success),
      counter('etcd_server_health_failures', 'Requests for /health that failed.', this.health.failures),
      counter('etcd_server_slow_read_indexes_total', 'Linearizable reads that took more than 500 ms.', this.#slowReads),
      counter('etcd_server_read_indexes_failed_total', 'Linearizable reads that no quorum confirmed.', this.#failedReads),
      counter('etcd_server_heartbeat_send_failures_total', 'Heartbeats that were more than one interval late.', lateHeartbeats),
    ].join('')
  }
}
