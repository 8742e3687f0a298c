import { isSameSnapshot } from '../core/snapshot-sending.js'
import type { ConsensusCore } from './consensus-core.js'
import type { Storage } from '../log/storage.js'
import type { Clock, Random, Timer } from '../ports/clock.js'
import type { SharedState, StateTransfer } from '../ports/shared-state.js'
import type { LogIndex, MemberId, SnapshotMeta } from '../base/types.js'
import { asIndex } from '../base/types.js'

/** A transfer without progress for this long is closed. If the peer returns, the transfer restarts. */
const STALLED_MS = 30_000
const LARGEST_NUMBER = 2 ** 32

interface Shared {
  readonly meta: SnapshotMeta
  readonly state: SharedState
  /** The offset that the peer has acknowledged. It can decrease when the peer restarts. */
  stored: number
  advancedMs: number
}

/** Holds a point-in-time view of this member's durable state open for each peer that is receiving it. */
export class StateSharing {
  /** Whether the state can be sent directly. If not, peers get a snapshot file. */
  readonly isEnabled: () => boolean
  readonly #transfer: StateTransfer
  readonly #core: ConsensusCore
  readonly #storage: Storage
  readonly #clock: Clock
  readonly #random: Random
  readonly #catchUp: () => Promise<unknown>
  readonly #shared = new Map<MemberId, Shared>()
  #timer: Timer | null = null
  #stopped = false

  constructor(parts: {
    readonly transfer: StateTransfer
    readonly core: ConsensusCore
    readonly storage: Storage
    readonly clock: Clock
    readonly random: Random
    /** Flushes the state at the applied index, which includes entries without commands. */
    readonly catchUp: () => Promise<unknown>
    readonly isEnabled?: () => boolean
  }) {
    this.isEnabled = parts.isEnabled ?? (() => true)
    this.#transfer = parts.transfer
    this.#core = parts.core
    this.#storage = parts.storage
    this.#clock = parts.clock
    this.#random = parts.random
    this.#catchUp = parts.catchUp
  }

  /** The peer's open state, if it matches `meta`. Records that the peer has acknowledged the bytes below `stored`. */
  find(peer: MemberId, meta: SnapshotMeta, stored: number): SharedState | null {
    const shared = this.#shared.get(peer)
    if (shared === undefined || !isSameSnapshot(shared.meta, meta)) return null
    if (stored !== shared.stored) {
      shared.stored = stored
      shared.advancedMs = this.#clock.now()
    }
    return shared.state
  }

  /**
   * Opens the current state for this peer and closes its previous one. Null if the caller must retry. The state is sent in place of the
   * snapshot at `snapshotIndex`, and the core accepts no older one.
   *
   * A state can be older, because only commands advance its index. For example, the last command is entry 8, a new leader's no-op is
   * entry 9, and the service then takes a snapshot at 9. The state stays at 8 until it is flushed at 9.
   */
  async open(peer: MemberId, snapshotIndex: LogIndex): Promise<SnapshotMeta | null> {
    this.close(peer)
    const state = await this.#transfer.share()
    let meta: SnapshotMeta | null = null
    try {
      if (!this.#stopped && state.index >= snapshotIndex) meta = await this.#describe(state)
    } finally {
      if (meta === null || this.#stopped) state.close()
    }
    if (this.#stopped) return null
    if (meta === null) {
      // If the snapshot or the log's start is past the state, advance the state now. A command would too, but may need this peer to commit.
      if (state.index < Math.max(snapshotIndex, this.#core.firstIndex)) await this.#catchUp()
      return null
    }
    this.#shared.set(peer, { meta, state, stored: 0, advancedMs: this.#clock.now() })
    this.#watch()
    return meta
  }

  sent(peer: MemberId, data: Uint8Array): void {
    this.#shared.get(peer)?.state.giveBack?.(data)
  }

  close(peer: MemberId): void {
    this.#shared.get(peer)?.state.close()
    this.#shared.delete(peer)
  }

  closeAll(): void {
    for (const peer of [...this.#shared.keys()]) this.close(peer)
  }

  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
    this.#timer = null
    this.closeAll()
  }

  /** Builds the snapshot metadata for a shared state. Null if the entry at its index has been compacted, so that its term is unknown. */
  async #describe({ index: held, sizeBytes }: SharedState): Promise<SnapshotMeta | null> {
    const index = asIndex(held)
    const { latest } = this.#storage.snapshots
    if (index === 0) return null
    const [entry] = latest?.index === index ? [latest] : await this.#storage.readEntries(index, index, 1)
    if (entry === undefined || index < this.#core.firstIndex - 1) return null
    const configuration = this.#core.configurationAt(index)
    if (configuration.voters.length === 0) return null
    const checksum = Math.floor(this.#random.next() * LARGEST_NUMBER)
    return { index, term: entry.term, timeMs: entry.timeMs, configuration, sizeBytes, checksum, form: 'state' }
  }

  /** Closes a stalled transfer after one to two times STALLED_MS, because an open state pins disk space. */
  #watch(): void {
    this.#timer ??= this.#clock.setTimer(STALLED_MS, () => {
      this.#timer = null
      const nowMs = this.#clock.now()
      for (const [peer, { advancedMs }] of this.#shared) if (nowMs - advancedMs >= STALLED_MS) this.close(peer)
      if (this.#shared.size > 0) this.#watch()
    })
  }
}
