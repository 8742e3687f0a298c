import type { Effects } from '../../core/effects.js'
import type { Storage } from '../../log/storage.js'
import type { DurableState } from '../../ports/state-machine.js'
import type { LogIndex } from '../../base/types.js'
import type { TransferHooks } from './snapshot-sender.js'
import { StateReceiving } from './state-receiving.js'

type SnapshotChunk = Effects['snapshotChunks'][number]

/** This many chunks may wait for the disk, or a whole window if that is more. The leader retransmits those that are dropped. */
const WAITING_CHUNKS = 16

/** Stores received chunks one at a time, in order. */
export class SnapshotReceiver {
  /** How much of the snapshot in transfer is stored. */
  storedBytes = 0
  readonly #storage: Storage
  readonly #hooks: TransferHooks
  readonly #states: StateReceiving
  readonly #windowBytes: number
  #waiting: SnapshotChunk[] = []
  /** The index of the snapshot in transfer. */
  #index = 0
  #busy = false
  #abortPending = false
  #stopped = false

  constructor(storage: Storage, hooks: TransferHooks, durable: DurableState | null = null, windowBytes = 0) {
    this.#storage = storage
    this.#hooks = hooks
    this.#states = new StateReceiving(durable, storage.snapshots)
    this.#windowBytes = windowBytes
  }

  store(chunk: SnapshotChunk): void {
    const chunksInWindow = this.#windowBytes / (chunk.data.length || Infinity)
    if (this.#stopped || this.#waiting.length >= Math.max(WAITING_CHUNKS, chunksInWindow)) return
    this.#waiting.push(chunk)
    if (this.#busy) return
    this.#busy = true
    this.#hooks.track(this.#drain().catch((error: unknown) => this.#hooks.failed(error)))
  }

  /** Discards a partial state once a new leader has supplied the entries instead. It would otherwise occupy the disk until a restart. */
  applied(index: LogIndex): void {
    if (index >= this.#index) this.storedBytes = 0
    if (this.#states.isOvertaken(index)) this.restored()
  }

  /** Called when a snapshot has been restored. Discards any other partial transfer. */
  restored(): void {
    this.storedBytes = 0
    this.#waiting = []
    if (this.#busy) this.#abortPending = true
    else this.#abort()
  }

  stop(): void {
    this.#stopped = true
    this.#waiting = []
    if (!this.#busy) this.#abort()
  }

  #abort(): void {
    this.#abortPending = false
    this.#hooks.track(this.#states.abort().catch(() => undefined))
  }

  async #drain(): Promise<void> {
    for (let chunk = this.#waiting.shift(); chunk !== undefined; chunk = this.#waiting.shift()) {
      const { meta, offset, data, done } = chunk
      const isState = meta.form === 'state'
      const stored = await (isState ? this.#states.receive(meta, offset, data) : this.#storage.snapshots.receive(meta, offset, data, done))
      if (this.#stopped) return this.#abort()
      this.storedBytes = stored === 'complete' ? meta.sizeBytes : stored
      this.#index = meta.index
      // The core accepted the waiting chunks before it knew of this snapshot. They must not replace it, because the log may come to refer
      // to it.
      if (stored === 'complete') this.#waiting = []
      this.#hooks.input(stored === 'complete' ? { type: 'snapshotReceived', meta } : { type: 'chunkStored', meta, nextOffset: stored })
    }
    this.#busy = false
    if (this.#abortPending) this.#abort()
  }
}
