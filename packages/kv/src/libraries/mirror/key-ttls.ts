/**
 * Tracks when a mirror's keys expire, on this process's clock. A watch reports an expiry only if the cluster is reachable and has deleted
 * the key, so the mirror hides expired keys itself. Only key leases are tracked: other leases are renewed without any event.
 */
import type { Timer } from '@balsa/raft'
import { hasRule } from '@balsa/raft/internal'
import { MAX_CLUSTER_VERSION } from '../../model/cluster-version.js'
import { hasCode } from '../../api/convenience/budget.js'
import type { MirrorEnvironment } from './environment.js'

/** The maximum concurrent lease lookups, so that they do not use up the store's limit on pending calls. */
const MAX_LOOKUPS_IN_FLIGHT = 64
/** How long before a key's expected expiry its lease is looked up again. The lease may have been renewed, which sends no event. */
const RECHECK_BEFORE_MS = 300
/** How often the lease of a hidden key is looked up until the key's deletion arrives. */
const RECHECK_HIDDEN_MS = 1000
/** How long a key stays visible after its lease is found missing. The key may have been replaced, and that event needs time to arrive. */
const SUCCESSOR_MS = 1000
/** etcd rounds the remaining time down to seconds. */
const ETCD_ROUNDING_MS = 1000

/** The expiry time of one version of a key. It lies between `earliestMs` and `latestMs`. */
export class KeyTtl {
  readonly lease: bigint
  earliestMs = Number.NEGATIVE_INFINITY
  /** The mirror hides the key from this time on. Infinity before the first lookup, or if the user may not read the lease. */
  latestMs = Number.POSITIVE_INFINITY
  /** Whether the last lookup found that the lease no longer exists. */
  isMissing = false
  timer: Timer | null = null
  /** Set while the version is in the mirror. Called when the key may have become hidden or visible. */
  onChange: (() => void) | null = null

  constructor(lease: bigint) {
    this.lease = lease
  }
}

export class KeyTtls {
  readonly #environment: MirrorEnvironment
  readonly #signal: AbortSignal
  readonly #tracked = new Set<KeyTtl>()
  /** Lookups that are queued behind the concurrency limit, oldest first. */
  readonly #waiting = new Set<() => void>()
  #inFlight = 0

  constructor(environment: MirrorEnvironment, signal: AbortSignal) {
    this.#environment = environment
    this.#signal = signal
  }

  /** Looks up the expiry times of new key versions. Called before the mirror shows them. */
  async measure(ttls: readonly KeyTtl[]): Promise<void> {
    await Promise.all(ttls.map((ttl) => this.#lookUp(ttl)))
  }

  /** Looks up the lease of every key that may have expired, and returns the entries whose lease is gone. */
  async confirm(): Promise<KeyTtl[]> {
    const nowMs = this.#environment.mirrorClock.now()
    const possiblyExpired = [...this.#tracked].filter(({ earliestMs }) => earliestMs <= nowMs)
    await Promise.all(possiblyExpired.map((ttl) => this.#refresh(ttl)))
    return possiblyExpired.filter(({ isMissing }) => isMissing)
  }

  hide(ttl: KeyTtl): void {
    ttl.latestMs = Number.NEGATIVE_INFINITY
    ttl.onChange?.()
  }

  /** The number of keys that reads currently hide because they have expired. */
  get hiddenCount(): number {
    const nowMs = this.#environment.mirrorClock.now()
    let count = 0
    for (const { latestMs } of this.#tracked) if (latestMs <= nowMs) count += 1
    return count
  }

  track(ttl: KeyTtl, onChange: () => void): void {
    ttl.onChange = onChange
    this.#tracked.add(ttl)
    this.#schedule(ttl)
  }

  untrack(ttl: KeyTtl): void {
    ttl.onChange = null
    ttl.timer?.cancel()
    this.#tracked.delete(ttl)
  }

  #schedule(ttl: KeyTtl): void {
    const clock = this.#environment.mirrorClock
    const leftMs = ttl.latestMs - clock.now()
    ttl.timer?.cancel()
    if (ttl.onChange === null || leftMs === Number.POSITIVE_INFINITY) return
    // Ignore a failed lookup: the next timer retries it, and the Follower reports permanent errors.
    const recheck = (): void => void this.#refresh(ttl).catch(() => this.#schedule(ttl))
    if (leftMs <= 0) ttl.timer = clock.setTimer(RECHECK_HIDDEN_MS, recheck)
    else {
      const isLast = leftMs <= RECHECK_BEFORE_MS
      ttl.timer = clock.setTimer(isLast ? leftMs : leftMs - RECHECK_BEFORE_MS, () => {
        this.#schedule(ttl)
        if (!isLast && ttl.latestMs - clock.now() <= RECHECK_BEFORE_MS) recheck()
        ttl.onChange?.()
      })
    }
  }

  async #refresh(ttl: KeyTtl): Promise<void> {
    await this.#lookUp(ttl)
    this.#schedule(ttl)
    ttl.onChange?.()
  }

  async #lookUp(ttl: KeyTtl): Promise<void> {
    const { store, backend, mirrorClock: clock } = this.#environment
    if (this.#inFlight < MAX_LOOKUPS_IN_FLIGHT) this.#inFlight += 1
    else await new Promise<void>((resolve) => this.#waiting.add(resolve))
    try {
      const sentMs = clock.now()
      const info = await store.leaseInfo(ttl.lease, { signal: this.#signal, deadlineMs: Number.POSITIVE_INFINITY })
      ttl.isMissing = info === null
      if (info === null) {
        ttl.latestMs = Math.min(ttl.latestMs, clock.now() + SUCCESSOR_MS)
        return
      }
      // etcd rounds the remaining time down, so add a margin. etcd counts as cluster version 1, so every cluster at that version gets it.
      const roundingMs = hasRule(backend.clusterVersion ?? MAX_CLUSTER_VERSION, 'epochs') ? 0 : ETCD_ROUNDING_MS
      const latestMs = clock.now() + info.remainingMs + roundingMs
      ttl.earliestMs = sentMs + info.remainingMs
      const isRenewed = info.remainingMs > 0 && ttl.earliestMs > ttl.latestMs
      ttl.latestMs = isRenewed ? latestMs : Math.min(ttl.latestMs, latestMs)
    } catch (error) {
      // The lookup is denied if the user may not read another key on this lease. Ignore that; the key shows until its deletion arrives.
      if (!hasCode(error, 'PERMISSION_DENIED')) throw error
    } finally {
      const [next] = this.#waiting
      if (next === undefined) this.#inFlight -= 1
      else {
        this.#waiting.delete(next)
        next()
      }
    }
  }
}
