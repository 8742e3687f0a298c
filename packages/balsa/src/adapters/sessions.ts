/** The sessions of express-session and @fastify/session. Each is one JSON value that expires with its cookie. */
import type { Namespace } from '@balsa/kv'
import { BalsaError, checkOptions } from '@balsa/raft'
import { adapterNamespace, toTtlMs } from './adapter-store.js'
import type { AdapterStore } from './promised-store.js'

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

export class Sessions {
  readonly keys: AdapterStore
  readonly #defaultTtlMs: number

  constructor(adapter: string, store: Namespace | PromiseLike<Namespace>, options: SessionStoreOptions) {
    checkOptions(adapter, options, { prefix: 'string', ttlMs: 'number' })
    const { prefix = 'sessions/', ttlMs = DAY_MS } = options
    if (!(ttlMs > 0)) throw new BalsaError('INVALID', `${adapter}: ttlMs must be greater than 0, not ${ttlMs}`)
    this.keys = adapterNamespace(adapter, store, prefix)
    this.#defaultTtlMs = ttlMs
  }

  async get<Session>(id: string): Promise<Session | null> {
    return (await this.keys.get(id))?.json<Session>() ?? null
  }

  /** Uses plain `JSON.stringify`, like other session stores: a JSON view would refuse a session that has a function or a Map. */
  async set(id: string, session: StoredSession, maxAgeMs = 0): Promise<void> {
    const ttlMs = maxAgeMs > 0 ? toTtlMs(maxAgeMs) : this.#ttlMsOf(session)
    await (ttlMs === null ? this.keys.delete(id) : this.keys.put(id, JSON.stringify(session), { ttlMs }))
  }

  /** Like `set`, if the stored session's JSON begins with `start`. Returns false otherwise. It is one write, which cannot conflict. */
  async replaceIfStartsWith(id: string, session: StoredSession, start: string): Promise<boolean> {
    const ttlMs = this.#ttlMsOf(session)
    const { succeeded } = await this.keys.transaction({
      compare: [
        { key: id, is: '>', value: start },
        // UTF-8 has no byte 0xff.
        { key: id, is: '<', value: Buffer.concat([Buffer.from(start), Uint8Array.of(0xff)]) },
      ],
      success: [ttlMs === null ? { type: 'delete', key: id } : { type: 'put', key: id, value: JSON.stringify(session), ttlMs }],
    })
    return succeeded
  }

  /** Like `set`, if the stored session exists and `accepts` it. Returns false otherwise. */
  async replace(id: string, session: StoredSession, accepts: (stored: unknown) => boolean): Promise<boolean> {
    const [ttlMs, text] = [this.#ttlMsOf(session), JSON.stringify(session)]
    let isAccepted = false
    await this.keys.update(
      id,
      (stored) => {
        isAccepted = stored !== null && accepts(stored.json())
        if (!isAccepted) return undefined
        return ttlMs === null ? null : text
      },
      ttlMs === null ? {} : { ttlMs },
    )
    return isAccepted
  }

  async touch(id: string, session: StoredSession): Promise<void> {
    const ttlMs = this.#ttlMsOf(session)
    await (ttlMs === null ? this.keys.delete(id) : this.keys.touch(id, ttlMs))
  }

  async destroy(id: string): Promise<void> {
    await this.keys.delete(id)
  }

  /** Returns null if the cookie has expired. */
  #ttlMsOf({ cookie }: StoredSession): number | null {
    const ms = cookie?.expires ? new Date(cookie.expires).getTime() - Date.now() : this.#defaultTtlMs
    return ms > 0 ? toTtlMs(ms) : null
  }
}
