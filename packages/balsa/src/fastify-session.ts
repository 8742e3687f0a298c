import type { IncomingMessage } from 'node:http'
import type { Namespace } from '@balsa/kv'
import { checkOptions } from '@balsa/raft'
import { type Callback, settle } from './adapters/adapter-store.js'
import { holdResponse, holdResponses } from './adapters/held-responses.js'
import { SESSION_OPTIONS, Sessions, type SessionStoreOptions, type StoredSession } from './adapters/sessions.js'

export type { SessionStoreOptions, StoredSession } from './adapters/sessions.js'

/** A session keeps its id when it is regenerated, and gets a new generation. */
interface WithGeneration {
  readonly __fastifySessionMetadata?: { readonly generation?: string } | undefined
}

/** Puts the generation at the start of the session's JSON, where a transaction can compare it. */
const generationFirst = (session: StoredSession & WithGeneration): StoredSession & WithGeneration => ({
  __fastifySessionMetadata: session.__fastifySessionMetadata,
  ...session,
})

const startOf = (generation: string): string => `{"__fastifySessionMetadata":{"generation":${JSON.stringify(generation)}`

/** The plugin keeps a session's request under a symbol that it does not export. */
function requestOf(session: StoredSession): IncomingMessage | undefined {
  const key = Object.getOwnPropertySymbols(session).find(({ description }) => description === 'request')
  return key && (Reflect.get(session, key) as { raw?: IncomingMessage } | undefined)?.raw
}

/**
 * A store for @fastify/session. Each method takes a callback, or returns a promise without one. The store stays yours to close.
 * @throws INVALID if `store` is not a store, a namespace or the promise of one, or for bad options.
 */
export class FastifySessionStore {
  readonly #sessions: Sessions
  readonly #destroying = new Map<string, Promise<void>>()

  constructor(store: Namespace | PromiseLike<Namespace>, options: SessionStoreOptions = {}) {
    checkOptions('FastifySessionStore', options, SESSION_OPTIONS)
    this.#sessions = new Sessions('FastifySessionStore', store, options)
  }

  /** Reads a session, or null if it does not exist. */
  get<Session = StoredSession>(id: string, callback?: Callback<Session | null>): Promise<Session | null | undefined> {
    const reading = this.#sessions.get(id).then((entry) => entry?.json<Session>() ?? null)
    return settle(reading, callback)
  }

  /** Stores a session until its cookie expires. */
  set(id: string, session: StoredSession, callback?: Callback): Promise<void> {
    // Versions without generations save a request's session with `set` even while its `destroy()` is pending, which would undo the logout.
    const mayRevive = 'encryptedSessionId' in session && !('__fastifySessionMetadata' in session)
    const write = (mayRevive ? this.#destroying.get(id) : undefined) ?? this.#sessions.set(id, generationFirst(session))
    holdResponse(requestOf(session), write)
    return this.#sessions.settleWrite(write, callback)
  }

  /** Replaces a session atomically. Fails with the code ENOENT if another request has destroyed or regenerated it. */
  compareAndSet(id: string, generation: string, session: StoredSession, callback?: Callback): Promise<void> {
    const write = this.#compareAndSet(id, generation, generationFirst(session))
    holdResponse(requestOf(session), write)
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

  async #compareAndSet(id: string, generation: string, session: StoredSession): Promise<void> {
    // The session may have been stored in another form, for example by a version of the plugin that had no generations.
    const isCurrent = (stored: unknown): boolean => ((stored as WithGeneration).__fastifySessionMetadata?.generation ?? id) === generation
    // Every request saves its session. With compare-and-swap, a user's concurrent requests on several instances could starve each other.
    if (await this.#sessions.replace(id, session, startOf(generation), isCurrent)) return
    throw Object.assign(new Error('the session has been destroyed or regenerated'), { code: 'ENOENT' })
  }
}
