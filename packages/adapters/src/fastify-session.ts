import type { IncomingMessage } from 'node:http'
import type { Namespace } from '@balsa/kv'
import { checkOptions } from '@balsa/util/internal'
import { type Callback, settle } from './adapter-store.js'
import { followRequests, holdResponse, holdResponses } from './held-responses.js'
import { expiryOf, isPastItsDate, lifetimeOf, type StoredSession } from './session-json.js'
import { type Save, SESSION_OPTIONS, Sessions, type SessionStoreOptions } from './sessions.js'

export type { StoredSession } from './session-json.js'
export type { SessionStoreOptions } from './sessions.js'

interface PluginSession extends StoredSession {
  /** A session keeps its id when it is regenerated, and gets a new generation. */
  readonly __fastifySessionMetadata?: { readonly generation?: string } | undefined
  /** The plugin copies the properties of what it has read into a new object. This one leads back to the read, and is left out of JSON. */
  readonly __balsa?: object
  readonly touch?: unknown
  readonly isPersisted?: () => boolean
}

/** The generation goes to the start of the JSON, where a transaction can compare it. */
const stringify = (session: PluginSession): string => JSON.stringify({ __fastifySessionMetadata: undefined, ...session })

/** The plugin keeps a session's request under a symbol that it does not export. */
function requestOf(session: StoredSession): IncomingMessage | undefined {
  const key = Object.getOwnPropertySymbols(session).find(({ description }) => description === 'request')
  return key && (Reflect.get(session, key) as { readonly raw?: IncomingMessage } | undefined)?.raw
}

/** The expiry that `touch` last gave each cookie. Once it has passed, it looks like a date that the application has set as a logout. */
const touchedExpiries = new WeakMap<object, number | null>()
const followedPrototypes = new WeakSet<PluginSession>()

/** The plugin does not tell a store of a `touch`, nor export its class of sessions. So the first save wraps that method. */
function followTouches(prototype: PluginSession | null): void {
  const touch = prototype?.touch
  if (!prototype || typeof touch !== 'function' || followedPrototypes.has(prototype)) return
  followedPrototypes.add(prototype)
  Reflect.set(prototype, 'touch', function (this: PluginSession, ...given: unknown[]): unknown {
    const [before, result] = [this.cookie?.expires, Reflect.apply(touch, this, given) as unknown]
    if (this.cookie && this.cookie.expires !== before) touchedExpiries.set(this.cookie, expiryOf(this))
    return result
  })
}

/**
 * A store for @fastify/session. Each method takes a callback, or returns a promise without one. The store stays yours to close.
 * @throws INVALID if `store` is not a store, a namespace or the promise of one, or for bad options.
 */
export class FastifySessionStore {
  readonly #sessions: Sessions
  readonly #requests = followRequests()
  /** The id that each request has read, because the plugin does not tell a store which request destroys a session. */
  readonly #readIds = new WeakMap<IncomingMessage, string>()

  constructor(store: Namespace | PromiseLike<Namespace>, options: SessionStoreOptions = {}) {
    checkOptions('FastifySessionStore', options, SESSION_OPTIONS)
    this.#sessions = new Sessions('FastifySessionStore', store, options, true)
  }

  /** Reads a session, or null if it does not exist. */
  get<Session = StoredSession>(id: string, callback?: Callback<Session | null>): Promise<Session | null | undefined> {
    const request = this.#requests.getStore()
    if (request !== undefined) this.#readIds.getOrInsert(request, id)
    const reading = this.#sessions.get<Session & StoredSession>(id).then((read) => {
      // The key outlasts the session's date, for slow requests.
      if (read === null || isPastItsDate(read)) return null
      if (callback === undefined) return read
      const link = Object.defineProperty({}, 'toJSON', { value: () => undefined })
      const [datedMs, lifetimeMs] = [Date.now(), lifetimeOf(read, Infinity)]
      this.#sessions.setOrigin(link, { ...this.#sessions.originOf(read), date: undefined, datedMs, firstExpiryMs: datedMs + lifetimeMs })
      return Object.assign(read, { __balsa: link })
    })
    return settle(reading, callback)
  }

  /** Stores a session, or renews a request's unchanged one. A write after its end fails with KEY_NOT_FOUND, unless a logout overtook it. */
  set(id: string, session: StoredSession, callback?: Callback): Promise<void> {
    const write = this.#sessions.set(id, session, this.#saveOf(session))
    holdResponse(requestOf(session), write)
    return this.#sessions.settleWrite(write, callback)
  }

  /** Like `set`, but fails with the code ENOENT if the session has ended or been regenerated. */
  compareAndSet(id: string, generation: string, session: StoredSession, callback?: Callback): Promise<void> {
    // A version of the plugin without generations may have stored the session.
    const accepts = (stored: unknown): boolean => ((stored as PluginSession).__fastifySessionMetadata?.generation ?? id) === generation
    const start = `{"__fastifySessionMetadata":{"generation":${JSON.stringify(generation)}`
    const condition = { start, toDate: '},"cookie":{"expires":"', accepts }
    const write = this.#sessions.save(id, session, { ...this.#saveOf(session), condition }).then((isSaved) => {
      if (!isSaved) throw Object.assign(new Error('the session has ended or been regenerated'), { code: 'ENOENT' })
    })
    holdResponse(requestOf(session), write)
    return settle(write, callback)
  }

  /** Deletes a session, and records that, so that no save brings it back. */
  destroy(id: string, callback?: Callback): Promise<void> {
    const [write, caller] = [this.#sessions.destroy(id), this.#requests.getStore()]
    holdResponses(({ req, headersSent }) => !headersSent && (req === caller || this.#readIds.get(req) === id), write)
    return this.#sessions.settleWrite(write, callback)
  }

  #saveOf(session: PluginSession): Save {
    const origin = this.#sessions.originOf(session) ?? (session.__balsa && this.#sessions.originOf(session.__balsa))
    if (origin) this.#sessions.setOrigin(session, origin)
    const touchedMs = session.cookie && touchedExpiries.get(session.cookie)
    if (origin && touchedMs && touchedMs === expiryOf(session)) origin.datedMs = touchedMs - lifetimeOf(session, 0)
    const request = requestOf(session)
    if (request) followTouches(Object.getPrototypeOf(session) as PluginSession | null)
    const isOfRequest = typeof session.touch === 'function' || request !== undefined
    return { stringify, isOfRequest, isNew: !origin && session.isPersisted?.() === false }
  }
}
