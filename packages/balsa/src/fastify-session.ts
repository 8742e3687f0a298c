import type { Namespace } from '@balsa/kv'
import { type Callback, settle } from './adapters/adapter-store.js'
import { Sessions, type SessionStoreOptions, type StoredSession } from './adapters/sessions.js'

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

/**
 * A store for @fastify/session. Each method takes a callback, or returns a promise without one. The store stays yours to close.
 * @throws INVALID if `store` is not a store, a namespace or the promise of one, or for bad options.
 */
export class FastifySessionStore {
  readonly #sessions: Sessions

  constructor(store: Namespace | PromiseLike<Namespace>, options: SessionStoreOptions = {}) {
    this.#sessions = new Sessions('FastifySessionStore', store, options)
  }

  /** Reads a session, or null if it does not exist. */
  get<Session = StoredSession>(id: string, callback?: Callback<Session | null>): Promise<Session | null | undefined> {
    return settle(this.#sessions.get<Session>(id), callback)
  }

  /** Stores a session until its cookie expires. */
  set(id: string, session: StoredSession, callback?: Callback): Promise<void> {
    return settle(this.#sessions.set(id, generationFirst(session)), callback)
  }

  /** Replaces a session atomically. Fails with the code ENOENT if another request has destroyed or regenerated it. */
  compareAndSet(id: string, generation: string, session: StoredSession, callback?: Callback): Promise<void> {
    return settle(this.#compareAndSet(id, generation, generationFirst(session)), callback)
  }

  /** Deletes a session. */
  destroy(id: string, callback?: Callback): Promise<void> {
    return settle(this.#sessions.destroy(id), callback)
  }

  async #compareAndSet(id: string, generation: string, session: StoredSession): Promise<void> {
    // Every request saves its session. With compare-and-swap, a user's concurrent requests on several instances could starve each other.
    if (await this.#sessions.replaceIfStartsWith(id, session, startOf(generation))) return
    // The session may have been stored in another form, for example by a version of the plugin that had no generations.
    const isCurrent = (stored: unknown): boolean => ((stored as WithGeneration).__fastifySessionMetadata?.generation ?? id) === generation
    if (await this.#sessions.replace(id, session, isCurrent)) return
    throw Object.assign(new Error('the session has been destroyed or regenerated'), { code: 'ENOENT' })
  }
}
