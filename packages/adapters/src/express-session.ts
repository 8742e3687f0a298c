// oxlint-disable typescript/no-misused-promises -- express-session passes a callback, and the promise then never rejects.
import type { IncomingMessage } from 'node:http'
import type { KeyValue, Namespace } from '@balsa/kv'
import { checkOptions } from '@balsa/util/internal'
import { Cookie, type SessionData, Store } from 'express-session'
import { type Callback, settle } from './adapter-store.js'
import { type DeletedPage, deleteRange } from './delete-range.js'
import { holdResponse, holdResponses } from './held-responses.js'
import { expiryOf } from './session-json.js'
import { SESSION_OPTIONS, Sessions, type SessionStoreOptions, TOMBSTONES } from './sessions.js'

export type { SessionStoreOptions } from './sessions.js'

/** Options of {@link ExpressSessionStore}. */
export interface ExpressSessionStoreOptions extends SessionStoreOptions {
  /** Whether a request that does not change its session leaves its expiry alone, as in connect-redis. Default false. */
  readonly disableTouch?: boolean | undefined
}

type SessionRequest = IncomingMessage & { readonly sessionID?: string; readonly sessionStore?: Store }

const requestOf = (session: SessionData): SessionRequest | undefined => (session as { req?: SessionRequest }).req

/** A wrapper's shallow copy has no request, but still has the library's cookie. */
const isOfRequest = (session: SessionData): boolean => requestOf(session) !== undefined || session.cookie instanceof Cookie

/**
 * A store for express-session. Each method takes a callback, or returns a promise without one. The store stays yours to close.
 * @throws INVALID if `store` is not a store, a namespace or the promise of one, or for bad options.
 */
export class ExpressSessionStore extends Store {
  readonly #sessions: Sessions
  readonly #disablesTouch: boolean
  readonly #allIds: { readonly from: string; readonly to: string | null }

  constructor(store: Namespace | PromiseLike<Namespace>, options: ExpressSessionStoreOptions = {}) {
    super()
    checkOptions('ExpressSessionStore', options, { ...SESSION_OPTIONS, disableTouch: 'boolean' })
    this.#sessions = new Sessions('ExpressSessionStore', store, options, false)
    this.#disablesTouch = options.disableTouch ?? false
    this.#allIds = { from: '', to: options.prefix === '' ? TOMBSTONES : null }
  }

  /** Reads a session, or null if it does not exist. */
  get(id: string, callback?: Callback<SessionData | null>): Promise<SessionData | null | undefined> {
    return settle(this.#sessions.get<SessionData>(id), callback)
  }

  /** Called by express-session with the result of `get`. */
  override createSession(request: Parameters<Store['createSession']>[0], stored: SessionData): ReturnType<Store['createSession']> {
    const session = super.createSession(request, stored)
    // oxlint-disable-next-line typescript/no-deprecated -- only setting `expires` is deprecated.
    this.#sessions.setOrigin(session, { ...this.#sessions.originOf(stored), date: session.cookie.expires })
    return session
  }

  /** Stores a session, or renews a request's unchanged one. A write after its end fails with KEY_NOT_FOUND, unless a logout overtook it. */
  set(id: string, session: SessionData, callback?: Callback): Promise<void> {
    // The library passes every session that it has not generated through its store's `createSession`.
    const isNew = requestOf(session)?.sessionStore === this && this.#sessions.originOf(session) === undefined
    let isChange = false
    const onChange = (): void => void (isChange = true)
    const write = this.#sessions.set(id, session, { stringify: JSON.stringify, isOfRequest: isOfRequest(session), isNew, onChange })
    holdResponse(requestOf(session), write, isChange)
    return this.#sessions.settleWrite(write, callback)
  }

  /** Renews a session's expiry, if that is due. It never revives a destroyed session. */
  override touch(id: string, session: SessionData, callback?: Callback): Promise<void> {
    const isSkipped = this.#disablesTouch && (expiryOf(session) ?? Infinity) > Date.now()
    const write = isSkipped ? Promise.resolve() : this.#sessions.touch(id, session, isOfRequest(session))
    holdResponse(requestOf(session), write)
    return this.#sessions.settleWrite(write, callback)
  }

  /** Deletes a session, and records that, so that no save brings it back. */
  destroy(id: string, callback?: Callback): Promise<void> {
    const write = this.#sessions.destroy(id)
    holdResponses(({ req }) => (req as SessionRequest).sessionID === id, write, true)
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
    const sessionOf = (entry: KeyValue, id: string) => Object.assign(this.#sessions.remember(id, entry.json<SessionData>()), { id })
    return this.#read((ids) => Array.fromAsync(ids.entries(this.#allIds), (entry) => sessionOf(entry, entry.keyText())), callback)
  }

  /** Lists the ids of all sessions. */
  ids(callback?: Callback<string[]>): Promise<string[] | undefined> {
    return this.#read((ids) => Array.fromAsync(ids.entries(this.#allIds, { keysOnly: true }), (entry) => entry.keyText()), callback)
  }

  /** Counts the sessions. */
  override length(callback?: Callback<number>): Promise<number | undefined> {
    return this.#read(async (ids) => (await ids.range(this.#allIds, { countOnly: true })).count, callback)
  }

  /** Destroys all sessions. */
  override clear(callback?: Callback): Promise<void> {
    const { calls, prefix } = this.#sessions
    // Other calls and responses wait only for the deletes. The slower tombstones follow.
    const deleting = calls.alone(async (keys) => {
      const pages: DeletedPage[] = []
      await deleteRange(keys.namespace(prefix), '', this.#allIds.to, (page) => void pages.push(page))
      const recording = this.#sessions.recordCleared(keys, pages)
      calls.finishBeforeClose(keys, recording)
      return { recording }
    })
    const write = deleting.then(({ recording }) => recording)
    holdResponses(({ req }) => (req as SessionRequest).sessionStore === this, deleting)
    return this.#sessions.settleWrite(write, callback)
  }

  #read<Result>(work: (ids: Namespace) => Promise<Result>, callback: Callback<Result> | undefined): Promise<Result | undefined> {
    const reading = this.#sessions.calls.run((keys) => work(keys.namespace(this.#sessions.prefix)))
    return settle(reading, callback)
  }
}
