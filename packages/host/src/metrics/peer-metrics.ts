/** Traffic per peer, under etcd's names. */
import { exponentialBounds, Histogram, metricHeader } from './registry.js'

const ROUND_TRIP = 'etcd_network_peer_round_trip_time_seconds'
const BOUNDS = exponentialBounds(0.0001, 2, 16)

interface Traffic {
  sentBytes: number
  receivedBytes: number
  failures: number
  readonly roundTrip: Histogram
}

const COUNTERS = [
  ['etcd_network_peer_sent_bytes_total', 'To', 'sentBytes', 'Bytes sent to a peer.'],
  ['etcd_network_peer_received_bytes_total', 'From', 'receivedBytes', 'Bytes received from a peer.'],
  ['etcd_network_peer_sent_failures_total', 'To', 'failures', 'Connections to a peer that broke or could not be made.'],
] as const

export class PeerMetrics {
  readonly #peers = new Map<number, Traffic>()

  of(id: number): Traffic {
    return this.#peers.getOrInsertComputed(id, () => ({
      sentBytes: 0,
      receivedBytes: 0,
      failures: 0,
      roundTrip: new Histogram(ROUND_TRIP, '', BOUNDS),
    }))
  }

  /** Appends the metrics to `lines`. `labels` has the label value of each current peer. The series of former members are dropped. */
  render(lines: string[], labels: ReadonlyMap<number, string>): void {
    for (const id of this.#peers.keys()) if (!labels.has(id)) this.#peers.delete(id)
    if (labels.size === 0) return
    for (const [name, label, field, help] of COUNTERS) {
      lines.push(metricHeader(name, 'counter', help))
      for (const [id, value] of labels) lines.push(`${name}{${label}="${value}"} ${this.of(id)[field]}`)
    }
    lines.push(metricHeader(ROUND_TRIP, 'histogram', 'Round-trip time of pings to a peer.'))
    for (const [id, value] of labels) this.of(id).roundTrip.render(lines, ROUND_TRIP, `To="${value}"`)
  }
}
