import type { IncomingMessage } from 'node:http'
import type { Namespace } from '@balsa/kv'
import { checkOptions } from '@balsa/util/internal'
import { type Callback, settle } from './adapter-store.js'
import { holdResponse, holdResponses } from './held-responses.js'
import { isSavedByPlugin } from './session-call-stack.js'
import { expiryOf, hasOriginalMaxAge, type StoredSession } from './session-json.js'
import { type SaveCondition, SESSION_OPTIONS, Sessions, type SessionStoreOptions } from './sessions.js'
import { SlowRequests } from './slow-requests.js'

export type { StoredSession } from './session-json.js'
export type { SessionStoreOptions } from './sessions.js'

/** A session keeps its id when it is regenerated, and gets a new generation. */
interface WithGeneration {
  readonly __fastifySessionMetadata?: { readonly generation?: string } | undefined
}

const FORMAT = {
  adapter: 'FastifySessionStore',
  checksStoredExpiry: true,
  // The generation goes to the start of the JSON, where a transaction can compare it.
  stringify: (session: StoredSession & WithGeneration) =>
    JSON.stringify({ __fastifySessionMetadata: session.__fastifySessionMetadata, ...session }),
}

/** The plugin copies the properties of what it has read into a new object. This one leads back to the read, and is left out of JSON. */
class ReadLink {
  readonly #read: object

  constructor(read: object) {
    this.#read = read
  }

  get read(): object {
    return this.#read
  }

  toJSON(): undefined {
    return undefined
  }
}

/** The plugin refuses such a session too. Its key may have been kept for a slow request. */
const hasEnded = (session: StoredSession): boolean => hasOriginalMaxAge(session) && (expiryOf(session) ?? Infinity) <= Date.now()

const startOf = (generation: string): string => `{"__fastifySessionMetadata":{"generation":${JSON.stringify(generation)}`

interface PluginRequest {
  readonly raw?: IncomingMessage
  readonly sessionStore?: Partial<FastifySessionStore>
}

/** The plugin keeps a session's request under a symbol that it does not export. */
function requestOf(session: StoredSession): PluginRequest | undefined {
  const key = Object.getOwnPropertySymbols(session).find(({ description }) => description === 'request')
  return key && (Reflect.get(session, key) as PluginRequest | undefined)
}

/**
 * A store for @fastify/session. Each method takes a callback, or returns a promise without one. The store stays yours to close.
 * @throws INVALID if `store` is not a store, a namespace or the promise of one, or for bad options.
 */
export class FastifySessionStore {
  readonly #sessions: Sessions
  readonly #slowRequests: SlowRequests | null
  readonly #destroying = new Map<string, Promise<void>>()

  constructor(store: Namespace | PromiseLike<Namespace>, options: SessionStoreOptions = {}) {
    checkOptions('FastifySessionStore', options, SESSION_OPTIONS)
    this.#sessions = new Sessions(FORMAT, store, options)
    this.#slowRequests = options.fixedLifetime ? null : new SlowRequests(this.#sessions)
  }

  /** Reads a session, or null if it does not exist. */
  get<Session = StoredSession>(id: string, callback?: Callback<Session | null>): Promise<Session | null | undefined> {
    const reading = this.#sessions
      .get<Session>(id)
      .then((read) => (read instanceof Object && hasEnded(read as StoredSession) ? null : read))
    if (callback === undefined) return reading
    const linked = reading.then((read) => {
      if (!(read instanceof Object)) return read
      this.#slowRequests?.keepAfterRead(id, read as StoredSession)
      return Object.assign(read, { __balsa: new ReadLink(read) })
    })
    return settle(linked, callback)
  }

  /** Stores a session, unless it has ended since it was read. The library's own save of an unchanged session only renews it. */
  set(id: string, session: StoredSession, callback?: Callback): Promise<void> {
    const write = this.#save(id, this.#linked(session)).then(() => undefined)
    holdResponse(requestOf(session)?.raw, write)
    return this.#sessions.settleWrite(write, callback)
  }

  /** Like `set`, but a write fails with the code ENOENT if another request has destroyed or regenerated the session. */
  compareAndSet(id: string, generation: string, session: StoredSession, callback?: Callback): Promise<void> {
    const write = this.#compareAndSet(id, generation, this.#linked(session))
    holdResponse(requestOf(session)?.raw, write)
    return settle(write, callback)
  }

  /** Deletes a session. */
  destroy(id: string, callback?: Callback): Promise<void> {
    const write: Promise<void> = this.#sessions.destroy(id).finally(() => {
      if (this.#destroying.get(id) === write) this.#destroying.delete(id)
    })
    this.#destroying.set(id, write)
    // Nothing links a Node.js request to the plugin's session, so this holds every response that can be the caller's.
    holdResponses((response) => !response.headersSent && response.req.headers.cookie !== undefined, write)
    return this.#sessions.settleWrite(write, callback)
  }

  #save(id: string, session: StoredSession, condition?: SaveCondition): Promise<boolean> {
    const request = requestOf(session)
    return this.#sessions.save(id, session, {
      isOfLibrary: () => isSavedByPlugin(session, this, request?.raw, isWrapped(request)),
      condition,
    })
  }

  #linked(session: StoredSession & { readonly __balsa?: unknown }): StoredSession {
    if (session.__balsa instanceof ReadLink) this.#sessions.link(session, session.__balsa.read)
    return session
  }

  async #compareAndSet(id: string, generation: string, session: StoredSession): Promise<void> {
    // A version of the plugin without generations may have stored the session.
    const accepts = (stored: unknown): boolean => ((stored as WithGeneration).__fastifySessionMetadata?.generation ?? id) === generation
    const condition = { start: startOf(generation), accepts, isRegeneration: !accepts(session) }
    // The error makes the plugin clear the cookie after a logout that was not awaited, also if the session needs no write.
    if (await (this.#destroying.get(id)?.then(() => false) ?? this.#save(id, session, condition))) return
    throw Object.assign(new Error('the session has been destroyed or regenerated'), { code: 'ENOENT' })
  }
}

/** The methods that save, before any instrumentation replaces them. */
const OWN_SAVES = (['set', 'compareAndSet'] as const).map((name) => [name, FastifySessionStore.prototype[name]] as const)

/** Whether the plugin's saves pass through a subclass or a wrapper of the application. */
function isWrapped(request: PluginRequest | undefined): boolean {
  return OWN_SAVES.some(([name, method]) => request?.sessionStore?.[name] !== method)
}
