// oxlint-disable typescript/no-misused-promises -- express-session passes a callback, and the promise then never rejects.
import type { IncomingMessage } from 'node:http'
import type { KeyValue, Namespace } from '@balsa/kv'
import { checkOptions } from '@balsa/util/internal'
import { type SessionData, Store } from 'express-session'
import { type Callback, settle } from './adapter-store.js'
import { deleteRange } from './delete-range.js'
import { holdResponse, holdResponses, type IfFailed } from './held-responses.js'
import { takeEndCall, watchEnd } from './session-caller.js'
import { expiryOf } from './session-json.js'
import { hasSession, requestsWith, SessionReaders, type SessionRequest } from './session-readers.js'
import { SESSION_OPTIONS, Sessions, type SessionStoreOptions } from './sessions.js'

export type { SessionStoreOptions } from './sessions.js'

/** Options of {@link ExpressSessionStore}. */
export interface ExpressSessionStoreOptions extends SessionStoreOptions {
  /** Whether a request that does not change its session leaves its expiry alone, as in connect-redis. Default false. */
  readonly disableTouch?: boolean | undefined
}

const FORMAT = { adapter: 'ExpressSessionStore', checksStoredExpiry: false, stringify: JSON.stringify }
const ALL = { prefix: '' }

const requestOf = (session: SessionData): IncomingMessage | undefined => (session as { req?: IncomingMessage } | undefined)?.req

/** The requests that may be saving `session`. A wrapper's copy does not name its own. */
function saversOf(id: string, session: SessionData): SessionRequest[] {
  const request = requestOf(session)
  return request === undefined ? requestsWith(id).filter((each) => each.session !== undefined) : [request]
}

/**
 * A store for express-session. Each method takes a callback, or returns a promise without one. The store stays yours to close.
 * @throws INVALID if `store` is not a store, a namespace or the promise of one, or for bad options.
 */
export class ExpressSessionStore extends Store {
  readonly #sessions: Sessions
  readonly #disablesTouch: boolean
  readonly #readers = new SessionReaders()

  constructor(store: Namespace | PromiseLike<Namespace>, options: ExpressSessionStoreOptions = {}) {
    super()
    checkOptions('ExpressSessionStore', options, { ...SESSION_OPTIONS, disableTouch: 'boolean' })
    this.#sessions = new Sessions(FORMAT, store, options)
    this.#disablesTouch = options.disableTouch ?? false
  }

  /** Reads a session, or null if it does not exist. */
  get(id: string, callback?: Callback<SessionData | null>): Promise<SessionData | null | undefined> {
    const reading = this.#sessions.get<SessionData>(id)
    if (callback === undefined)
      return reading.then((stored) => {
        if (stored) this.#readers.deliver(id, stored)
        return stored
      })
    return settle(reading, (error, stored) =>
      stored ? this.#readers.deliver(id, stored, () => callback(null, stored)) : callback(error, stored),
    )
  }

  /** Called by express-session with the result of `get`. */
  override createSession(request: Parameters<Store['createSession']>[0], stored: SessionData): ReturnType<Store['createSession']> {
    watchEnd(request)
    const session = super.createSession(request, stored)
    this.#readers.claim(request)
    // oxlint-disable-next-line typescript/no-deprecated -- only setting `expires` is deprecated.
    this.#sessions.link(session, stored, session.cookie.expires)
    return session
  }

  /** Stores a session, unless it has ended since it was read. The library's own save of an unchanged session only renews it. */
  set(id: string, session: SessionData, callback?: Callback): Promise<void> {
    const isKnown = this.#sessions.hasStored(session)
    const savers = isKnown ? [] : saversOf(id, session)
    const hasBeenStored = !isKnown && this.#readers.hasBeenStored(id, session, savers)
    const isOfLibrary = takeEndCall(requestOf(session))
    let ifFailed: IfFailed = 'send'
    const onChange = (): void => void (ifFailed = 'replace')
    const saving = this.#sessions.save(id, session, { isOfLibrary: () => isOfLibrary, onChange, hasBeenStored })
    const write = saving.then(() => this.#readers.record(id, savers))
    holdResponse(requestOf(session), write, ifFailed)
    return this.#sessions.settleWrite(write, callback)
  }

  /** Renews a session's expiry, if that is due. It never revives a destroyed session. */
  override touch(id: string, session: SessionData, callback?: Callback): Promise<void> {
    takeEndCall(requestOf(session))
    const write = this.#touch(id, session)
    holdResponse(requestOf(session), write)
    return this.#sessions.settleWrite(write, callback)
  }

  /** Deletes a session. */
  destroy(id: string, callback?: Callback): Promise<void> {
    this.#readers.recordDestroyed(id)
    const write = this.#sessions.destroy(id)
    holdResponses(hasSession(id), write, 'replace')
    return this.#sessions.settleWrite(write, callback)
  }

  /** Called by `request.session.regenerate`. Without a callback, the request has its new session at once. */
  override regenerate(request: Parameters<Store['regenerate']>[0], callback?: Parameters<Store['regenerate']>[1]): void {
    if (typeof callback === 'function') return super.regenerate(request, callback)
    void this.destroy(request.sessionID)
    request.sessionStore.generate(request)
  }

  /** Reads all sessions, each with its `id`. */
  override all(callback?: Callback<(SessionData & { id: string })[]>): Promise<(SessionData & { id: string })[] | undefined> {
    const listing = this.#list({ keysOnly: false }, (entry) =>
      Object.assign(this.#sessions.parse<SessionData>(entry), { id: entry.keyText() }),
    )
    return settle(listing, callback)
  }

  /** Lists the ids of all sessions. */
  ids(callback?: Callback<string[]>): Promise<string[] | undefined> {
    const listing = this.#list({ keysOnly: true }, (entry) => entry.keyText())
    return settle(listing, callback)
  }

  /** Counts the sessions. */
  override length(callback?: Callback<number>): Promise<number | undefined> {
    const counting = this.#sessions.calls.run(async (keys) => (await keys.range(ALL, { countOnly: true })).count)
    return settle(counting, callback)
  }

  /** Deletes all sessions. */
  override clear(callback?: Callback): Promise<void> {
    const write = this.#sessions.calls.alone((keys) => deleteRange(keys, '', null))
    holdResponses(({ req }) => (req as { sessionStore?: Store }).sessionStore === this, write)
    return this.#sessions.settleWrite(write, callback)
  }

  async #touch(id: string, session: SessionData): Promise<void> {
    const hasExpired = (expiryOf(session) ?? Infinity) <= Date.now()
    if (hasExpired || !this.#disablesTouch) await this.#sessions.touch(id, session)
  }

  #list<Item>(options: { readonly keysOnly: boolean }, itemOf: (entry: KeyValue) => Item): Promise<Item[]> {
    return this.#sessions.calls.run(async (keys) => {
      const items = []
      for await (const entry of keys.entries(ALL, options)) items.push(itemOf(entry))
      return items
    })
  }
}
