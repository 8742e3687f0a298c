import { BalsaError } from '@balsa/util/internal'
import { isSameSnapshot } from '../../core/snapshot-chunks.js'
import type { IncomingState } from '../../ports/shared-state.js'
import type { DurableState } from '../../ports/state-machine.js'
import type { SnapshotStore } from '../../log/storage.js'
import type { LogIndex, SnapshotMeta } from '../../base/types.js'

interface Receiving {
  readonly meta: SnapshotMeta
  readonly state: IncomingState
  size: number
}

/**
 * Receives a leader's durable state directly into the state machine's storage. When it is complete, a snapshot that refers to it is
 * prepared. Both take effect only if the core then installs that snapshot. The results are those of `SnapshotStore.receive`. Calls must not
 * overlap.
 */
export class StateReceiving {
  readonly #durable: DurableState | null
  readonly #snapshots: SnapshotStore
  #receiving: Receiving | null = null

  constructor(durable: DurableState | null, snapshots: SnapshotStore) {
    this.#durable = durable
    this.#snapshots = snapshots
  }

  /** Stores a chunk. Returns the next expected offset, or 'complete'. */
  async receive(meta: SnapshotMeta, offset: number, data: Uint8Array): Promise<number | 'complete'> {
    const receiving = await this.#begin(meta, offset)
    if (receiving === null) return 0
    if (offset !== receiving.size) return receiving.size
    if (offset + data.length > meta.sizeBytes) return this.#restart()
    if (data.length > 0) await receiving.state.write(data)
    receiving.size += data.length
    return receiving.size < meta.sizeBytes ? receiving.size : this.#finish(receiving)
  }

  /** Whether applying the log has made the transfer in progress unnecessary. */
  isOvertaken(applied: LogIndex): boolean {
    return this.#receiving !== null && this.#receiving.meta.index <= applied
  }

  async abort(): Promise<void> {
    const receiving = this.#receiving
    this.#receiving = null
    await receiving?.state.abort()
  }

  /** Returns the transfer for `meta`, or null. A new one starts only at offset 0, so that a delayed chunk cannot abort a transfer. */
  async #begin(meta: SnapshotMeta, offset: number): Promise<Receiving | null> {
    if (this.#receiving !== null && isSameSnapshot(this.#receiving.meta, meta)) return this.#receiving
    if (offset !== 0) return null
    const transfer = this.#durable?.transfer
    if (transfer === undefined) {
      throw new BalsaError(
        'STATE_MACHINE_FAILED',
        'the leader sends its durable state, and the state machine of this member cannot take one',
        {
          hint: 'Run the same kind of state machine on all members.',
        },
      )
    }
    await this.abort()
    this.#receiving = { meta, state: await transfer.receive(meta.index), size: 0 }
    return this.#receiving
  }

  async #restart(): Promise<number> {
    await this.abort()
    return 0
  }

  async #finish({ meta, state }: Receiving): Promise<number | 'complete'> {
    const durable = this.#durable
    if (durable === null || !(await state.finish())) return this.#restart()
    await this.#snapshots.adopt(meta, durable.reference(meta.index))
    this.#receiving = null
    return 'complete'
  }
}
