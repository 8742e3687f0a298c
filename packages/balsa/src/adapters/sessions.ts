/**
 * The sessions of express-session and @fastify/session. Each is one JSON value whose key expires with its cookie.
 *
 * A write gives the key a little more time than the cookie has: the slack. A session that has not changed is written again only when the
 * slack is used up. The store says how long the key has left, so the decision needs no agreement of wall clocks, and sees the writes of
 * every release. Such a renewal is conditional on the revision that was read, so it undoes nothing.
 */
import type { KeyValue, Namespace, Operation } from '@balsa/kv'
import { BalsaError } from '@balsa/raft'
import { AdapterCalls } from './adapter-calls.js'
import { type Callback, settle, toTtlMs, whenOpenIn } from './adapter-store.js'
import { FailureWarnings } from './failure-warnings.js'
import { trackResponses } from './held-responses.js'
import { expiryOf, hasOriginalMaxAge, isSameSession, maxAgeOf, type StoredSession, withExpiry } from './session-json.js'

const DAY_MS = 86_400_000
const MAX_SLACK_MS = 60_000
/** The share of the slack that is left unused at each end, for the time that a write and a read take. */
const MARGIN = 0.1

/** Options of the session stores. */
export interface SessionStoreOptions {
  /** Sessions are stored as `PREFIX + ID`. Default `sessions/`. */
  readonly prefix?: string | undefined
  /** How long a session lasts if its cookie has no expiry, in ms. Default: one day. */
  readonly ttlMs?: number | undefined
  /**
   * Whether a session ends exactly with its cookie, which costs a write in every request. By default it ends up to 1 % of its lifetime or
   * a minute later, whichever is less.
   */
  readonly exactExpiry?: boolean | undefined
  /** Whether a session keeps the expiry that it got when it was first stored or last regenerated, even if it changes. Default false. */
  readonly fixedLifetime?: boolean | undefined
}

export const SESSION_OPTIONS = { prefix: 'string', ttlMs: 'number', exactExpiry: 'boolean', fixedLifetime: 'boolean' } as const

/** How a library's sessions are stored. */
export interface SessionFormat {
  readonly adapter: string
  /** Whether the library ends a session at the date in its JSON. That date then has the slack too, and each renewal moves it. */
  readonly checksStoredExpiry: boolean
  readonly stringify: (session: StoredSession) => string
}

/** Limits a save to the stored sessions that it may replace. */
export interface SaveCondition {
  /** How the JSON of such a session usually begins. Comparing that takes one write, and cannot conflict. */
  readonly start: string
  readonly accepts: (stored: unknown) => boolean
  /** Whether the session is a new one under the old key. */
  readonly isRegeneration: boolean
}

/** One version of a session's key. */
interface StoredVersion {
  readonly json: string
  readonly modRevision: number
  /** The key lasts until this `performance.now()`. Null if that is unknown. */
  readonly endMs: number | null
}

/** What a session object was read from, or last written as. */
interface Origin {
  readonly id: string
  /** The cookie's date as it was read, and its value then. */
  readonly date: unknown
  readonly expiryMs: number | null
  readonly hasBeenStored: boolean
  /** Null while a write of the object is in flight, and after a failed one. */
  readonly version: StoredVersion | null
}

/** The expiry that a call asks for. */
interface WantedExpiry {
  /** The cookie's date, or null. */
  readonly expiryMs: number | null
  /** The same moment as a `performance.now()`. */
  readonly endMs: number
  readonly leftMs: number
  readonly lifetimeMs: number
  readonly slackMs: number
  /** The TTL and the stored date of a write. */
  readonly ttlMs: number
  readonly storedExpiryMs: number | null
}

/** A save or a touch, as it was when it was called. */
interface SessionWrite {
  readonly id: string
  readonly wanted: WantedExpiry
  readonly keepsExpiry: boolean
  readonly mayCreate: boolean
  readonly condition: SaveCondition | undefined
}

/** The version that the session object now stands for, null if that is unknown, or 'refused' if the session is gone. */
type WriteOutcome = StoredVersion | null | 'refused'

const sessionOf = ({ json }: StoredVersion): StoredSession => (JSON.parse(json) as StoredSession | null) ?? {}

/** Allows for express-session, whose `originalMaxAge` loses a millisecond now and then. */
const isShorter = (lifetimeMs: number, thanMs: number): boolean => lifetimeMs < 0.99 * thanMs

/** Uses plain `JSON.stringify`, like other session stores: a JSON view would refuse a session that has a function or a Map. */
export class Sessions {
  readonly calls: AdapterCalls
  readonly #format: SessionFormat
  readonly #defaultTtlMs: number
  readonly #hasSlack: boolean
  readonly #isFixed: boolean
  readonly #warnings: FailureWarnings
  readonly #origins = new WeakMap<object, Origin>()

  constructor(format: SessionFormat, store: Namespace | PromiseLike<Namespace>, options: SessionStoreOptions) {
    const { prefix = 'sessions/', ttlMs = DAY_MS, exactExpiry = false, fixedLifetime = false } = options
    if (!(ttlMs > 0)) throw new BalsaError('INVALID', `${format.adapter}: ttlMs must be greater than 0, not ${ttlMs}`)
    this.calls = new AdapterCalls(whenOpenIn(format.adapter, store, prefix))
    this.#format = format
    this.#defaultTtlMs = ttlMs
    this.#hasSlack = !exactExpiry && !fixedLifetime
    this.#isFixed = fixedLifetime
    this.#warnings = new FailureWarnings(`${format.adapter}: a write`)
    trackResponses()
  }

  /** Like `settle`. A failure without a callback also gives a warning, because `request.session.destroy()` drops the promise. */
  settleWrite(write: Promise<void>, callback: Callback | undefined): Promise<void> {
    if (typeof callback === 'function') return settle(write, callback)
    void this.#warnings.watch(write)
    return write
  }

  get<Session>(id: string): Promise<Session | null> {
    return this.calls.run(async (keys) => {
      const entry = await keys.get(id)
      return entry && this.parse<Session>(entry, this.#hasSlack ? await endOf(keys, entry) : null)
    })
  }

  /** Parses a session, and records its origin. */
  parse<Session>(entry: KeyValue, endMs: number | null = null): Session {
    const session = entry.json<Session & StoredSession>()
    if (typeof session !== 'object' || session === null) return session
    const version = { json: entry.text(), modRevision: entry.modRevision, endMs }
    this.#origins.set(session, { id: entry.keyText(), date: session.cookie?.expires, expiryMs: expiryOf(session), hasBeenStored: true, version })
    return session
  }

  /** Records that a library has made `session` from a result of `get`. `date` is the object that it has made from the stored date. */
  link(session: StoredSession, read: object, date?: unknown): void {
    const origin = this.#origins.get(read)
    if (origin !== undefined && !this.#origins.has(session)) this.#origins.set(session, { ...origin, date })
  }

  /** Stores a session, or only renews it if it has not changed. Returns false if it is gone, or `condition` does not hold. */
  async save(id: string, session: StoredSession, condition?: SaveCondition): Promise<boolean> {
    const json = this.#format.stringify(session)
    // Only the libraries save by habit. An application that stores a plain object means to write it.
    const isOfLibrary = typeof (session as { touch?: unknown }).touch === 'function'
    return this.#write(id, session, condition, (keys, write, version) =>
      isOfLibrary && version !== null && isSameSession(json, version.json) ? this.#renew(keys, write, version) : this.#put(keys, write, json),
    )
  }

  /** Renews a session, whatever it contains. */
  async touch(id: string, session: StoredSession): Promise<void> {
    await this.#write(id, session, undefined, async (keys, write, version) => {
      if (version !== null) return this.#renew(keys, write, version)
      if (hasExpired(write)) await keys.delete(id)
      else if (!write.keepsExpiry) await keys.touch(id, write.wanted.ttlMs)
      return null
    })
  }

  async destroy(id: string): Promise<void> {
    await this.calls.run((keys) => keys.delete(id))
  }

  async #write(
    id: string,
    session: StoredSession,
    condition: SaveCondition | undefined,
    work: (keys: Namespace, write: SessionWrite, version: StoredVersion | null) => Promise<WriteOutcome>,
  ): Promise<boolean> {
    const known = this.#origins.get(session)
    const origin = known?.id === id ? known : { id, date: null, expiryMs: null, hasBeenStored: false, version: null }
    const expiryMs = expiryOf(session)
    // A date that has not been set since the read asks for nothing. It may be outdated, because a renewal need not move it.
    const hasStoredDate = expiryMs !== null && expiryMs === origin.expiryMs && (session.cookie?.expires === origin.date || maxAgeOf(session) === 0)
    const isFixed = this.#isFixed && condition?.isRegeneration !== true && (expiryMs ?? Infinity) > Date.now()
    const asked = { id, keepsExpiry: hasStoredDate || isFixed, mayCreate: !(this.#isFixed && origin.hasBeenStored), condition }
    const wantedNow = this.#wantedExpiryOf(session)
    const pending = { ...origin, version: null }
    this.#origins.set(session, pending)
    const outcome = await this.calls.run((keys) => work(keys, { ...asked, wanted: wantedNow() }, origin.version))
    if (outcome === 'refused') return false
    if (this.#origins.get(session) === pending) this.#origins.set(session, { ...pending, hasBeenStored: true, version: outcome })
    return true
  }

  #lifetimeOf(session: StoredSession): number {
    return expiryOf(session) === null ? this.#defaultTtlMs : maxAgeOf(session)
  }

  /** Reads the cookie now. The result computes its time left later, because a call may wait for the store to open. */
  #wantedExpiryOf(session: StoredSession): () => WantedExpiry {
    const [expiryMs, lifetimeMs] = [expiryOf(session), this.#lifetimeOf(session)]
    const slackMs = this.#hasSlack ? Math.min(MAX_SLACK_MS, lifetimeMs / 100) : 0
    const addedMs = Math.floor((1 - MARGIN) * slackMs)
    const storedExpiryMs = expiryMs !== null && hasOriginalMaxAge(session) ? expiryMs + addedMs : expiryMs
    return () => {
      const leftMs = expiryMs === null ? lifetimeMs : expiryMs - Date.now()
      return { expiryMs, endMs: performance.now() + leftMs, leftMs, lifetimeMs, slackMs, ttlMs: toTtlMs(leftMs + addedMs), storedExpiryMs }
    }
  }

  async #put(keys: Namespace, write: SessionWrite, given: string): Promise<WriteOutcome> {
    const { id: key, wanted, keepsExpiry, condition } = write
    const json = this.#format.checksStoredExpiry && !keepsExpiry && wanted.expiryMs !== null ? withExpiry(given, wanted.storedExpiryMs) : given
    const timed: Operation = wanted.leftMs > 0 ? { type: 'put', key, value: json, ttlMs: wanted.ttlMs } : { type: 'delete', key }
    const kept: Operation = { type: 'put', key, value: json, lease: 'keep' }
    const endMs = keepsExpiry ? null : performance.now() + wanted.ttlMs
    const written = ({ revision }: { revision: number }): WriteOutcome => (hasExpired(write) ? null : { json, modRevision: revision, endMs })
    if (condition !== undefined) {
      const compare = [
        { key, is: '>', value: condition.start },
        // UTF-8 has no byte 0xff.
        { key, is: '<', value: Buffer.concat([Buffer.from(condition.start), Uint8Array.of(0xff)]) },
      ] as const
      const result = await keys.transaction({ compare, success: [keepsExpiry ? kept : timed] })
      return result.succeeded ? written(result) : replaceAccepted(keys, write, json, condition)
    }
    if (!keepsExpiry) return written(await (hasExpired(write) ? keys.delete(key) : keys.put(key, json, { ttlMs: wanted.ttlMs })))
    const result = await keys.transaction({ compare: [{ key, is: '>', lease: 0n }], success: [kept], failure: write.mayCreate ? [timed] : [] })
    const [put] = result.results
    return put?.type === 'put' ? { json, modRevision: put.modRevision, endMs: this.#hasSlack ? await endOf(keys, put) : null } : null
  }

  /** Gives the key the wanted expiry, unless it has it. The session keeps the data that is stored, which may be newer than `read`. */
  async #renew(keys: Namespace, write: SessionWrite, read: StoredVersion): Promise<WriteOutcome> {
    const { id: key, wanted, condition } = write
    if (write.keepsExpiry) return read
    if (hasExpired(write)) return this.#put(keys, write, read.json)
    const { slackMs } = wanted
    if (slackMs > 0 && this.#lasts(read, wanted, MARGIN * slackMs) && (read.endMs ?? Infinity) <= wanted.endMs + slackMs) return read
    const readLifetimeMs = this.#lifetimeOf(sessionOf(read))
    for (let stored = read; ; ) {
      const { checksStoredExpiry } = this.#format
      const json = checksStoredExpiry ? withExpiry(stored.json, wanted.storedExpiryMs) : stored.json
      const { succeeded, revision } = await keys.transaction({
        compare: [{ key, modRevision: stored.modRevision }],
        success: [{ type: 'put', key, value: checksStoredExpiry ? json : { keep: true }, ttlMs: wanted.ttlMs }],
      })
      if (succeeded) return stored === read ? { json, modRevision: revision, endMs: wanted.endMs - wanted.leftMs + wanted.ttlMs } : read
      const entry = await keys.get(key)
      if (entry === null || condition?.accepts(entry.json()) === false) return 'refused'
      stored = { json: entry.text(), modRevision: entry.modRevision, endMs: await endOf(keys, entry) }
      // Another request has written. A lifetime that it has shortened stays, and so does an expiry that is late enough, so one of several
      // concurrent renewals ends them all.
      if (isShorter(this.#lifetimeOf(sessionOf(stored)), readLifetimeMs)) return read
      if (!isShorter(wanted.lifetimeMs, readLifetimeMs) && this.#lasts(stored, wanted, 0)) return read
    }
  }

  #lasts(version: StoredVersion, wanted: WantedExpiry, marginMs: number): boolean {
    if (version.endMs === null || version.endMs < wanted.endMs + marginMs) return false
    return !this.#format.checksStoredExpiry || (expiryOf(sessionOf(version)) ?? Infinity) >= (wanted.expiryMs ?? Infinity)
  }
}

const hasExpired = ({ wanted, keepsExpiry }: SessionWrite): boolean => !keepsExpiry && !(wanted.leftMs > 0)

/**
 * Returns the `performance.now()` until which a key lasts, or null. The member has just caught up with `entry`, so it can say
 * that from its own state, without a second round of the cluster.
 */
async function endOf(keys: Namespace, entry: Pick<KeyValue, 'lease' | 'modRevision'>): Promise<number | null> {
  if (entry.lease === 0n) return null
  const askedMs = performance.now()
  const lease = await keys.leaseInfo(entry.lease, { consistency: 'stale' })
  return lease !== null && lease.revision >= entry.modRevision ? askedMs + lease.remainingMs : null
}

/** For a stored session whose JSON begins in another way, for example because a version of the plugin without generations wrote it. */
async function replaceAccepted(keys: Namespace, write: SessionWrite, json: string, { accepts }: SaveCondition): Promise<WriteOutcome> {
  let isAccepted = false
  const replaced = (stored: KeyValue | null): string | null | undefined => {
    isAccepted = stored !== null && accepts(stored.json())
    if (!isAccepted) return undefined
    return hasExpired(write) ? null : json
  }
  await keys.update(write.id, replaced, write.keepsExpiry || hasExpired(write) ? {} : { ttlMs: write.wanted.ttlMs })
  return isAccepted ? null : 'refused'
}
