import type { SocketsDirectory } from '@balsa/host/internal'
import { MIN_CLUSTER_VERSION } from '@balsa/machine/internal'
import { firstAlive, listOpeners, type Opener } from './openings.js'

const PROBE_INTERVAL_MS = 1000

/**
 * Keeps the cluster version at one that every opening can run, so that each can take over. An opening lists itself before it attaches.
 * So either `limit` sees it, or its greeting has the version that `limit` has allowed.
 *
 * For example, `old` can run version 6 and `new` version 7. While `old` is listed, the member in `new` stays at 6. Once `old` has closed,
 * the store goes to 7, and the greeting tells a process that can run only 6 that it is too old.
 */
export class VersionHold {
  readonly #sockets: SocketsDirectory
  readonly #own: Opener
  #allowed: number = MIN_CLUSTER_VERSION
  #probedMs = -Infinity

  constructor(sockets: SocketsDirectory, own: Opener) {
    this.#sockets = sockets
    this.#own = own
  }

  /** The highest result of `limit` so far. */
  get allowed(): number {
    return this.#allowed
  }

  /** Returns the version to which the member may raise the store now. A tool raises nothing. */
  readonly limit = (): number => {
    const { role, maxVersion } = this.#own
    if (role === 'tool') return MIN_CLUSTER_VERSION
    try {
      const older = listOpeners(this.#sockets).filter((opener) => opener.maxVersion < maxVersion)
      older.sort((a, b) => a.maxVersion - b.maxVersion)
      if (performance.now() - this.#probedMs >= PROBE_INTERVAL_MS) {
        this.#probedMs = performance.now()
        firstAlive(this.#sockets, older).catch(() => undefined)
      }
      this.#allowed = Math.max(this.#allowed, older[0]?.maxVersion ?? maxVersion)
    } catch {
      // Without the list, the version stays as it is.
    }
    return this.#allowed
  }
}
