/**
 * Tracks when a mirror's keys expire, on this process's clock. A watch reports an expiry only if the cluster is reachable and has deleted
 * the key, so the mirror hides expired keys itself. Only key leases are tracked: other leases are renewed without any event.
 * A hidden key reappears if the cluster has not expired it by the end of an outage.
 */
import type { Timer } from '@balsa/raft'
import { DueSet } from './due-set.js'
import type { MirrorEnvironment } from './environment.js'
import { LeaseTimes } from './lease-times.js'

/** How long before a key's expected expiry its lease is looked up again. The lease may have been renewed, which sends no event. */
const RECHECK_BEFORE_MS = 300
/** How often the lease of a hidden key is looked up until the key's deletion arrives. */
const RECHECK_HIDDEN_MS = 1000
/** How long a key stays visible after its lease is found missing. The key may have been replaced, and that event needs time to arrive. */
const SUCCESSOR_MS = 1000

/** The expiry time of one version of a key. It lies between `earliestMs` and `latestMs`. */
export class KeyTtl {
  readonly lease: bigint
  earliestMs = Number.NEGATIVE_INFINITY
  /** The mirror hides the key from this time on. Infinity before the first lookup, or if the user may not read the lease. */
  latestMs = Number.POSITIVE_INFINITY
  /** Whether the last lookup found that the lease no longer exists. */
  isMissing = false
  /** Whether JSON views leave the key out. */
  isInternal = false
  timer: Timer | null = null
  /** Set while the version is in the mirror. Called when the key may have become hidden or visible. */
  onChange: (() => void) | null = null

  constructor(lease: bigint) {
    this.lease = lease
  }
}

export class KeyTtls {
  readonly #environment: MirrorEnvironment
  readonly #times: LeaseTimes
  /** Each is due from the first time at which it may have expired. */
  readonly #tracked = new DueSet<KeyTtl>()

  constructor(environment: MirrorEnvironment, signal: AbortSignal) {
    this.#environment = environment
    this.#times = new LeaseTimes(environment, signal)
  }

  /** Looks up the expiry times of new key versions. Called before the mirror shows them. */
  async measure(ttls: readonly KeyTtl[], onEach?: () => void): Promise<void> {
    await Promise.all(ttls.map((ttl) => this.#lookUp(ttl).then(onEach)))
  }

  /** Looks up the lease of every key that may have expired, and returns the entries whose lease is gone. */
  async confirm(): Promise<KeyTtl[]> {
    const nowMs = this.#environment.mirrorClock.now()
    const possiblyExpired = [...this.#tracked.dueAt(nowMs)].filter(({ earliestMs }) => earliestMs <= nowMs)
    await Promise.all(possiblyExpired.map((ttl) => this.#refresh(ttl)))
    return possiblyExpired.filter(({ isMissing }) => isMissing)
  }

  /** Corrects the timers after a suspension, and looks up the keys that it hides, as it may have been only a step of the wall clock. */
  resume(): void {
    const nowMs = this.#environment.mirrorClock.now()
    for (const ttl of this.#tracked.all) {
      this.#schedule(ttl)
      // Keys that are still shown are looked up before their end anyway.
      if (ttl.latestMs - nowMs <= RECHECK_BEFORE_MS) this.#recheck(ttl)
    }
  }

  hide(ttl: KeyTtl): void {
    ttl.latestMs = Number.NEGATIVE_INFINITY
    if (ttl.onChange !== null) this.#tracked.set(ttl, ttl.latestMs)
    ttl.onChange?.()
  }

  /** The keys that reads currently hide because they have expired. */
  get hidden(): KeyTtl[] {
    const nowMs = this.#environment.mirrorClock.now()
    return [...this.#tracked.dueAt(nowMs)].filter(({ latestMs }) => latestMs <= nowMs)
  }

  track(ttl: KeyTtl, onChange: () => void): void {
    ttl.onChange = onChange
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
    if (ttl.onChange === null) return
    this.#tracked.set(ttl, Math.min(ttl.earliestMs, ttl.latestMs))
    if (leftMs === Number.POSITIVE_INFINITY) return
    if (leftMs <= 0) {
      ttl.timer = clock.setTimer(RECHECK_HIDDEN_MS, () => {
        this.#recheck(ttl)
        ttl.onChange?.()
      })
    } else {
      const isLast = leftMs <= RECHECK_BEFORE_MS
      ttl.timer = clock.setTimer(isLast ? leftMs : leftMs - RECHECK_BEFORE_MS, () => {
        this.#schedule(ttl)
        if (!isLast && ttl.latestMs - clock.now() <= RECHECK_BEFORE_MS) this.#recheck(ttl)
        ttl.onChange?.()
      })
    }
  }

  /** Ignores a failed lookup: the next timer retries it, and the Follower reports permanent errors. */
  #recheck(ttl: KeyTtl): void {
    this.#refresh(ttl).catch(() => this.#schedule(ttl))
  }

  async #refresh(ttl: KeyTtl): Promise<void> {
    await this.#lookUp(ttl)
    this.#schedule(ttl)
    ttl.onChange?.()
  }

  async #lookUp(ttl: KeyTtl): Promise<void> {
    const time = await this.#times.read(ttl.lease)
    // Without the permission, the key shows until its deletion arrives.
    if (time === 'denied') return
    ttl.isMissing = time === 'missing'
    if (time === 'missing') {
      ttl.latestMs = Math.min(ttl.latestMs, this.#environment.mirrorClock.now() + SUCCESSOR_MS)
      return
    }
    ttl.earliestMs = time.earliestMs
    const isRenewed = !time.isOverdue && time.earliestMs > ttl.latestMs
    ttl.latestMs = isRenewed ? time.latestMs : Math.min(ttl.latestMs, time.latestMs)
  }
}
