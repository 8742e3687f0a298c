/**
 * Keeps the key of a Fastify session from expiring between a request's read and its save, which fails if the key is missing. The key is
 * extended shortly before it ends. That prolongs no session, because the plugin and the store both refuse one whose stored date has passed.
 *
 * Ann's session has a `maxAge` of an hour, and ends at 12:00. At 11:59 she starts an upload that takes five minutes. At 11:59:45 the key
 * `sessions/ann` is extended until 12:59, with its date unchanged. If the plugin saves at 12:04, it stores a new date, and she stays logged
 * in. If it does not, as with `rolling: false`, her session has ended at 12:00.
 *
 * express-session ignores the stored date, so its keys are never extended in advance: an abandoned request would prolong its session.
 */
import type { Namespace } from '@balsa/kv'
import { toTtlMs } from './adapter-store.js'
import { expiryOf, hasOriginalMaxAge, isShorter, type StoredSession } from './session-json.js'
import type { Sessions } from './sessions.js'

/** How long before its end a key is extended, at most. It allows for an election. */
const MAX_LEAD_MS = 15_000
/** How long a request may take. The plugin does not tell a store when one ends. */
const MAX_REQUEST_MS = 600_000
const MAX_RETRY_MS = 1000
/** Node.js keeps a list for each delay until it has passed, even if its unreferenced timers are cleared. So long waits share one. */
const MAX_TIMER_MS = 60_000

interface KeptSession {
  readonly id: string
  readonly lifetimeMs: number
  readonly leadMs: number
  /** The `performance.now()` at which the cookie of the request expires. */
  readonly neededUntilMs: number
  isWanted: boolean
  timer: NodeJS.Timeout | undefined
}

const retryMsOf = ({ lifetimeMs }: KeptSession): number => Math.min(MAX_RETRY_MS, lifetimeMs / 100)

export class SlowRequests {
  readonly #sessions: Sessions
  /** The last read of each session. */
  readonly #kept = new Map<string, KeptSession>()

  constructor(sessions: Sessions) {
    this.#sessions = sessions
  }

  /** Does nothing for a session that has no `maxAge`, because only its key ends it. */
  keepAfterRead(id: string, session: StoredSession): void {
    const [expiryMs, lifetimeMs] = [expiryOf(session), this.#sessions.lifetimeOf(session)]
    if (!hasOriginalMaxAge(session) || expiryMs === null || !(lifetimeMs > 0)) return
    const leadMs = Math.min(MAX_LEAD_MS, lifetimeMs / 2)
    const kept = { id, lifetimeMs, leadMs, neededUntilMs: performance.now() + lifetimeMs, isWanted: true, timer: undefined }
    const earlier = this.#kept.get(id)
    if (earlier !== undefined) this.#stop(earlier)
    this.#kept.set(id, kept)
    this.#checkIn(expiryMs - Date.now() - leadMs, kept)
  }

  #stop(kept: KeptSession): void {
    clearTimeout(kept.timer)
    kept.isWanted = false
    this.#kept.delete(kept.id)
  }

  #checkIn(delayMs: number, kept: KeptSession): void {
    if (delayMs > MAX_REQUEST_MS) return this.#stop(kept)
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
    const ttlMs = kept.neededUntilMs - performance.now()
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
