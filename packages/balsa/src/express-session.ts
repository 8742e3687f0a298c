// oxlint-disable typescript/no-misused-promises -- express-session passes a callback, and the promise then never rejects.
import type { Namespace } from '@balsa/kv'
import { type SessionData, Store } from 'express-session'
import { type Callback, settle } from './adapters/adapter-store.js'
import { Sessions, type SessionStoreOptions } from './adapters/sessions.js'

export type { SessionStoreOptions } from './adapters/sessions.js'

const ALL = { prefix: '' }
const CLEARED_AT_ONCE = 1000

/**
 * A store for express-session. Each method takes a callback, or returns a promise without one. The store stays yours to close.
 * @throws INVALID if `store` is not a store, a namespace or the promise of one, or for bad options.
 */
export class ExpressSessionStore extends Store {
  readonly #sessions: Sessions

  constructor(store: Namespace | PromiseLike<Namespace>, options: SessionStoreOptions = {}) {
    super()
    this.#sessions = new Sessions('ExpressSessionStore', store, options)
  }

  /** Reads a session, or null if it does not exist. */
  get(id: string, callback?: Callback<SessionData | null>): Promise<SessionData | null | undefined> {
    return settle(this.#sessions.get(id), callback)
  }

  /** Stores a session until its cookie expires. */
  set(id: string, session: SessionData, callback?: Callback): Promise<void> {
    // `touch` does not rewrite the stored `cookie.expires`, so in an explicit `save()` of an active session that date may have passed.
    return settle(this.#sessions.set(id, session, session.cookie?.originalMaxAge ?? 0), callback)
  }

  /** Renews a session's expiry without sending its value. It never revives a destroyed session. */
  override touch(id: string, session: SessionData, callback?: Callback): Promise<void> {
    return settle(this.#sessions.touch(id, session), callback)
  }

  /** Deletes a session. */
  destroy(id: string, callback?: Callback): Promise<void> {
    return settle(this.#sessions.destroy(id), callback)
  }

  /** Reads all sessions, each with its `id`. */
  override all(callback?: Callback<(SessionData & { id: string })[]>): Promise<(SessionData & { id: string })[] | undefined> {
    return settle(this.#all(), callback)
  }

  /** Counts the sessions. */
  override length(callback?: Callback<number>): Promise<number | undefined> {
    const counting = this.#sessions.keys.range(ALL, { countOnly: true }).then(({ count }) => count)
    return settle(counting, callback)
  }

  /** Deletes all sessions. */
  override clear(callback?: Callback): Promise<void> {
    return settle(this.#clear(), callback)
  }

  async #all(): Promise<(SessionData & { id: string })[]> {
    const sessions = []
    for await (const entry of this.#sessions.keys.entries(ALL)) sessions.push({ ...entry.json<SessionData>(), id: entry.keyText() })
    return sessions
  }

  /** Deletes page by page, because one delete has a size limit. */
  async #clear(): Promise<void> {
    const { keys } = this.#sessions
    for (let from: string | null = ''; from !== null; ) {
      const page = []
      for await (const entry of keys.entries({ from, to: null }, { keysOnly: true, limit: CLEARED_AT_ONCE })) page.push(entry.keyText())
      const to: string | null = page.length < CLEARED_AT_ONCE ? null : `${page.at(-1)}\0`
      await keys.delete({ from, to })
      from = to
    }
  }
}
