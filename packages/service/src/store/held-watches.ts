import type { GuardedWatcher, Watches, WatchRequest } from '@balsa/kv'

interface Recovery {
  readonly isComplete: boolean
  untilComplete(): Promise<void>
}

/**
 * Delivers no event until the member may show its state. A member that replays the log passes through old permissions, and through the
 * time before authentication was enabled. A watch from an early revision would otherwise receive keys that its caller may not read now.
 */
export class HeldWatches implements Watches {
  readonly #watches: Watches
  readonly #recovery: Recovery
  /** The `onReady` of each watcher that is held. */
  readonly #held = new Map<GuardedWatcher, () => void>()
  #isWaiting = false

  constructor(watches: Watches, recovery: Recovery) {
    this.#watches = watches
    this.#recovery = recovery
  }

  get revision(): number {
    return this.#watches.revision
  }

  get areCaughtUp(): boolean {
    return this.#held.size === 0 && this.#watches.areCaughtUp
  }

  open(request: WatchRequest, onReady: () => void): GuardedWatcher {
    const watcher = this.#watches.open(request, onReady)
    if (this.#recovery.isComplete) return watcher
    this.#held.set(watcher, onReady)
    if (!this.#isWaiting) void this.#releaseWhenRecovered()
    const isHeld = (): boolean => this.#held.has(watcher)
    // Hold the position too, because it would reveal when the watched keys were written.
    const { position } = watcher
    return {
      get position() {
        return isHeld() ? position : watcher.position
      },
      pull: (maxBytes) => (isHeld() ? null : watcher.pull(maxBytes)),
      close: () => {
        this.#held.delete(watcher)
        watcher.close()
      },
    }
  }

  async #releaseWhenRecovered(): Promise<void> {
    this.#isWaiting = true
    try {
      await this.#recovery.untilComplete()
    } catch {
      // The replica has stopped, so the owners close their watchers.
      return
    }
    for (const [watcher, onReady] of this.#held) {
      this.#held.delete(watcher)
      onReady()
    }
  }
}
