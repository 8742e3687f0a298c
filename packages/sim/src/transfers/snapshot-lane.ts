import { decodeMessage } from '@balsa/raft'
import { isReplicaMessage } from '@balsa/raft/internal'
import type { Link } from '../network/sim-network.js'
import type { World } from '../world/world.js'

/**
 * Limits the bandwidth of the snapshot lane, and counts the snapshot bytes that cross it. Like the TCP transport, it queues messages up to
 * a limit and drops the rest. Heartbeats have a connection of their own, and do not wait. Headers take no time, because they would
 * outweigh the simulator's tiny chunks.
 */
export class SnapshotLane {
  bytesPerMs = Infinity
  sentBytes = 0
  /** The size of the snapshot that was sent last. */
  snapshotBytes = 0
  readonly #world: World
  readonly #freeAtMs = new Map<Link, number>()

  constructor(world: World, maxQueuedBytes: number) {
    this.#world = world
    const { network, scheduler } = world
    const send = network.send.bind(network)
    network.send = (from, to, lane, message, incarnation) => {
      const chunk = lane === 'snapshot' && !isReplicaMessage(message) ? decodeMessage(message) : null
      if (chunk?.type !== 'installSnapshot') return send(from, to, lane, message, incarnation)
      const link = network.link(from, to)
      const waitMs = Math.max(0, (this.#freeAtMs.get(link) ?? 0) - world.nowMs)
      if (waitMs > maxQueuedBytes / this.bytesPerMs) return
      const freeAtMs = world.nowMs + waitMs + chunk.data.length / this.bytesPerMs
      this.#freeAtMs.set(link, freeAtMs)
      this.sentBytes += chunk.data.length
      this.snapshotBytes = chunk.snapshot.sizeBytes
      const sender = world.member(from).life
      const copy = message.slice()
      scheduler.at(freeAtMs, null, () => {
        if (sender?.alive === true) send(from, to, lane, copy, incarnation)
      })
    }
  }

  /** How long the slowest link needs for what it has queued, and then for `bytes` more. */
  timeFor(bytes: number): number {
    const { nowMs } = this.#world
    return Math.max(nowMs, ...this.#freeAtMs.values()) - nowMs + bytes / this.bytesPerMs
  }

  /** Lifts the limit. Chunks that are still queued arrive late. */
  heal(): void {
    this.bytesPerMs = Infinity
    this.#freeAtMs.clear()
  }
}
