/** The sessions of express-session and @fastify/session. Each is one JSON value that expires with its cookie. */
import type { KeyValue, Namespace, Operation } from '@balsa/kv'
import { isKeyLease } from '@balsa/kv/internal'
import { BalsaError } from '@balsa/raft'
import { AdapterCalls } from './adapter-calls.js'
import { type Callback, settle, toTtlMs, whenOpenIn } from './adapter-store.js'
import { FailureWarnings } from './failure-warnings.js'
import { trackResponses } from './held-responses.js'

const DAY_MS = 86_400_000

/** Options of the session stores. */
export interface SessionStoreOptions {
  /** Sessions are stored as `PREFIX + ID`. Default `sessions/`. */
  readonly prefix?: string | undefined
  /** How long a session lasts if its cookie has no expiry, in ms. Default: one day. */
  readonly ttlMs?: number | undefined
}

/** The part of a session that the stores read. */
export interface StoredSession {
  /** The session expires when its cookie does. */
  readonly cookie?: { readonly expires?: Date | string | null | undefined } | undefined
}

export const SESSION_OPTIONS = { prefix: 'string', ttlMs: 'number' } as const

/** Returns the Unix time in ms at which the cookie expires, or null if it has no expiry. */
export const expiryOf = ({ cookie }: StoredSession): number | null => (cookie?.expires ? new Date(cookie.expires).getTime() : null)

const writeOf = (key: string, value: string, ttlMs: number | null): Operation =>
  ttlMs === null ? { type: 'delete', key } : { type: 'put', key, value, ttlMs }

/** Renews a key's lease, and returns whether the key now lasts `ttlMs`. */
async function renewLease(keys: Namespace, lease: bigint, ttlMs: number): Promise<boolean> {
  try {
    const renewed = await keys.keepLeaseAlive(lease)
    // Both TTLs were computed a moment after their cookie's date, which a browser gets only in whole seconds.
    return Math.abs(renewed.ttlMs - ttlMs) <= Math.min(1000, ttlMs / 100)
  } catch (error) {
    if (error instanceof BalsaError && error.code === 'LEASE_NOT_FOUND') return false
    throw error
  }
}

/** Uses plain `JSON.stringify`, like other session stores: a JSON view would refuse a session that has a function or a Map. */
export class Sessions {
  readonly calls: AdapterCalls
  readonly #defaultTtlMs: number
  readonly #warnings: FailureWarnings

  constructor(adapter: string, store: Namespace | PromiseLike<Namespace>, { prefix = 'sessions/', ttlMs = DAY_MS }: SessionStoreOptions) {
    if (!(ttlMs > 0)) throw new BalsaError('INVALID', `${adapter}: ttlMs must be greater than 0, not ${ttlMs}`)
    this.calls = new AdapterCalls(whenOpenIn(adapter, store, prefix))
    this.#defaultTtlMs = ttlMs
    this.#warnings = new FailureWarnings(`${adapter}: a write`)
    trackResponses()
  }

  /** Like `settle`. A failure without a callback also gives a warning, because `request.session.destroy()` drops the promise. */
  settleWrite(write: Promise<void>, callback: Callback | undefined): Promise<void> {
    if (typeof callback === 'function') return settle(write, callback)
    void this.#warnings.watch(write)
    return write
  }

  get(id: string): Promise<KeyValue | null> {
    return this.calls.run((keys) => keys.get(id))
  }

  async set(id: string, session: StoredSession): Promise<void> {
    const text = JSON.stringify(session)
    await this.#write<unknown>(session, (keys, ttlMs) => (ttlMs === null ? keys.delete(id) : keys.put(id, text, { ttlMs })))
  }

  /** Like `set`, but a session that exists keeps the time that it has left. */
  async setKeepingExpiry(id: string, session: StoredSession): Promise<void> {
    const text = JSON.stringify(session)
    await this.#write(session, (keys, ttlMs) =>
      keys.transaction({
        compare: [{ key: id, is: '>', lease: 0n }],
        success: [{ type: 'put', key: id, value: text, lease: 'keep' }],
        failure: [writeOf(id, text, ttlMs)],
      }),
    )
  }

  /**
   * Like `set`, if the stored session's JSON begins with `start`, which takes one write and cannot conflict, or else if the stored session
   * exists and `accepts` it. Returns false otherwise.
   */
  async replace(id: string, session: StoredSession, start: string, accepts: (stored: unknown) => boolean): Promise<boolean> {
    const text = JSON.stringify(session)
    return this.#write(session, async (keys, ttlMs) => {
      const { succeeded } = await keys.transaction({
        compare: [
          { key: id, is: '>', value: start },
          // UTF-8 has no byte 0xff.
          { key: id, is: '<', value: Buffer.concat([Buffer.from(start), Uint8Array.of(0xff)]) },
        ],
        success: [writeOf(id, text, ttlMs)],
      })
      if (succeeded) return true
      let isAccepted = false
      const replaced = (stored: KeyValue | null): string | null | undefined => {
        isAccepted = stored !== null && accepts(stored.json())
        if (!isAccepted) return undefined
        return ttlMs === null ? null : text
      }
      await keys.update(id, replaced, ttlMs === null ? {} : { ttlMs })
      return isAccepted
    })
  }

  /** `lease` is the one that the session had when it was read. Renewing it, unlike a touch of the key, adds no copy to the history. */
  async touch(id: string, session: StoredSession, lease = 0n): Promise<void> {
    await this.#write(session, async (keys, ttlMs) => {
      if (ttlMs === null) await keys.delete(id)
      else if (!(isKeyLease(lease) && (await renewLease(keys, lease, ttlMs)))) await keys.touch(id, ttlMs)
    })
  }

  async destroy(id: string): Promise<void> {
    await this.calls.run((keys) => keys.delete(id))
  }

  /** Gives `work` the time that the cookie has left when the call starts, or null if it has expired. */
  #write<Result>(session: StoredSession, work: (keys: Namespace, ttlMs: number | null) => Promise<Result>): Promise<Result> {
    const expiryMs = expiryOf(session)
    return this.calls.run((keys) => {
      const leftMs = expiryMs === null ? this.#defaultTtlMs : expiryMs - Date.now()
      return work(keys, leftMs > 0 ? toTtlMs(leftMs) : null)
    })
  }
}
