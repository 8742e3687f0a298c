/**
 * Keeps a session from expiring between a request's read and its renewal. That renewal must not store a missing session again, because it
 * cannot tell an expiry from a logout. So the key is extended shortly before it ends. A request that ends sooner costs only a timer.
 */
import type { ServerResponse } from 'node:http'
import type { Namespace } from '@balsa/kv'
import { toTtlMs } from './adapter-store.js'
import { expiryOf, hasOriginalMaxAge, isShorter, type StoredSession } from './session-json.js'
import type { Sessions } from './sessions.js'

/** How long before its end a key is extended, at most. It allows for an election. */
const MAX_LEAD_MS = 15_000
/** How long a request may take if its end cannot be observed. */
const UNOBSERVED_REQUEST_MS = 600_000
const MAX_RETRY_MS = 1000
/** Node.js keeps a list for each delay until it has passed, even if its unreferenced timers are cleared. So long waits share one. */
const MAX_TIMER_MS = 60_000

interface KeptSession {
  readonly id: string
  readonly lifetimeMs: number
  readonly leadMs: number
  /** Returns the `performance.now()` until which the request needs the key. */
  readonly neededUntilMs: () => number
  /** Whether the end of the request will stop the checks. */
  readonly isObserved: boolean
  isWanted: boolean
  timer: NodeJS.Timeout | undefined
}

const retryMsOf = ({ lifetimeMs }: KeptSession): number => Math.min(MAX_RETRY_MS, lifetimeMs / 100)

export class SlowRequests {
  readonly #sessions: Sessions
  /** The last read of each session whose request cannot be observed. */
  readonly #unobserved = new Map<string, KeptSession>()

  constructor(sessions: Sessions) {
    this.#sessions = sessions
  }

  /** For express-session, which renews in every request. The lifetime stops moving with the headers, so a stream cannot prolong it. */
  keepDuring(response: ServerResponse, id: string, session: StoredSession): void {
    let activeMs = performance.now()
    const kept = this.#keep(true, id, session, () => (response.headersSent ? activeMs : (activeMs = performance.now())))
    if (kept !== null) response.on('close', () => this.#stop(kept))
  }

  /**
   * For @fastify/session, which tells a store neither its request nor whether it will renew. The session still ends at its stored date
   * unless it does, so this is only for sessions that have one.
   */
  keepAfterRead(id: string, session: StoredSession): void {
    const readMs = performance.now()
    if (hasOriginalMaxAge(session) && expiryOf(session) !== null) this.#keep(false, id, session, () => readMs)
  }

  #keep(isObserved: boolean, id: string, session: StoredSession, activeMs: () => number): KeptSession | null {
    const lifetimeMs = this.#sessions.lifetimeOf(session)
    if (!(lifetimeMs > 0)) return null
    const leadMs = Math.min(MAX_LEAD_MS, lifetimeMs / 2)
    const kept = { id, lifetimeMs, leadMs, neededUntilMs: () => activeMs() + lifetimeMs, isObserved, isWanted: true, timer: undefined }
    const leftMs = (expiryOf(session) ?? 0) - Date.now()
    if (!isObserved) {
      const earlier = this.#unobserved.get(id)
      if (earlier !== undefined) this.#stop(earlier)
      this.#unobserved.set(id, kept)
    }
    // A touch does not move the stored date, so one that has long passed says nothing about the key.
    this.#checkIn(leftMs > -lifetimeMs / 100 ? leftMs - leadMs : retryMsOf(kept), kept)
    return kept
  }

  #stop(kept: KeptSession): void {
    clearTimeout(kept.timer)
    kept.isWanted = false
    if (!kept.isObserved) this.#unobserved.delete(kept.id)
  }

  #checkIn(delayMs: number, kept: KeptSession): void {
    if (!kept.isObserved && delayMs > UNOBSERVED_REQUEST_MS) return this.#stop(kept)
    const check = async (): Promise<void> => {
      // The request's own write reports a store that fails.
      const nextMs = await this.#sessions.calls.run((keys) => this.#extend(keys, kept)).catch(() => null)
      if (!kept.isWanted) return
      if (nextMs === null) this.#stop(kept)
      else this.#checkIn(nextMs, kept)
    }
    const dueMs = performance.now() + delayMs
    const onTimer = (): void => (delayMs > MAX_TIMER_MS ? this.#checkIn(dueMs - performance.now(), kept) : void check())
    kept.timer = setTimeout(onTimer, Math.min(MAX_TIMER_MS, Math.max(1, delayMs))).unref()
  }

  /** Extends the key if that is due. Returns the ms until the next check, or null if none is needed. */
  async #extend(keys: Namespace, kept: KeptSession): Promise<number | null> {
    const { id: key, lifetimeMs, leadMs } = kept
    const entry = await keys.getWithTtl(key)
    if (entry === null || !kept.isWanted || isShorter(this.#sessions.lifetimeOf(entry.json()), lifetimeMs)) return null
    const ttlMs = kept.neededUntilMs() - performance.now()
    if (ttlMs <= 0) return null
    if (entry.remainingMs > leadMs) return Math.min(ttlMs, entry.remainingMs - leadMs) + retryMsOf(kept)
    if (ttlMs <= entry.remainingMs + retryMsOf(kept)) return null
    if (!this.#sessions.isWriting(key))
      await keys.transaction({
        compare: [{ key, modRevision: entry.modRevision }],
        success: [{ type: 'put', key, value: { keep: true }, ttlMs: toTtlMs(ttlMs) }],
      })
    return retryMsOf(kept)
  }
}
