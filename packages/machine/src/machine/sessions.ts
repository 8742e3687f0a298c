import { invariant } from '@balsa/util/internal'
import type { WriteStamp } from '../model/command.js'
import { hasRun, hasSucceeded } from '../model/dependencies.js'
import { MAX_RESULTS, MAX_SESSION_RESULTS, MAX_SESSION_TTL_MS, MAX_SESSIONS, MIN_SESSION_TTL_MS } from '../model/limits.js'
import { type CommandResult, type RefusalCode, refused, responseBytesOf } from '../model/result.js'
import { type Steps, toEnd } from '../scheduling/steps.js'
import { StateHash } from '../model/state-hash.js'
import { SessionChanges } from './session-changes.js'

/**
 * The session table deduplicates writes (thesis, section 6.3): a retry gets the recorded result instead of being applied again. It is
 * replicated state, so it depends only on the order of commands and on cluster time, never on a local clock.
 */

export interface SessionState {
  /** The id from {@link SessionTable.uniqueId}, or at cluster version 1 the log index of the command that opened the session. */
  readonly id: number
  /** The client's random bytes, as a ByteString. */
  readonly nonce: string
  readonly ttlMs: number
  lastActiveMs: number
  firstUnanswered: number
  readonly results: Map<number, CommandResult>
  /** The user who opened it, or '' without authentication. No other user may use it. */
  readonly user: string
}

export interface PlacedSession extends SessionState {
  /** Its rank in the activity order: higher means more recently active. */
  place: number
}

interface OwnedSession extends PlacedSession {
  /** Identifies the session table that may modify this object in place. Any other must copy it first, as in `OrderedMap`. */
  readonly owner: object
}

export interface SessionLimits {
  readonly sessions: number
  readonly sessionResults: number
  readonly results: number
}

const DEFAULT_LIMITS: SessionLimits = { sessions: MAX_SESSIONS, sessionResults: MAX_SESSION_RESULTS, results: MAX_RESULTS }

/** Sessions expire exactly on time, but their memory is freed in one sweep per this much cluster time. */
const SWEEP_INTERVAL_MS = 1000
const FIRST_UNIQUE_ID = 2 ** 52

/** A frozen version of the table. */
export interface SessionsCut {
  readonly timeMs: number
  readonly sweptMs: number
  /** Longest idle first. */
  readonly sessions: readonly SessionState[]
}

export type WriteCheck = { readonly answer: CommandResult } | { readonly refused: RefusalCode } | 'execute'

const isExpired = ({ lastActiveMs, ttlMs }: SessionState, timeMs: number): boolean => timeMs - lastActiveMs > ttlMs

/**
 * The key under which `openSession` finds an existing session. It includes the user, because two users can choose the same nonce. Without
 * the user, which of their sessions is found would depend on whether the member had restarted.
 */
const nameOf = ({ nonce, user }: Pick<SessionState, 'nonce' | 'user'>): string => nonce + user

export class SessionTable {
  readonly #limits: SessionLimits
  #owner: object = {}
  /** In the order of last activity, so that the first is the longest idle. */
  readonly #sessions = new Map<number, OwnedSession>()
  /** Session ids by {@link nameOf}. Built lazily, because a restore loads the sessions' users after the sessions. */
  #byName: Map<string, number> | null = null
  /** The number of sessions per user. Built when the table first fills, because a restore loads the users after the sessions. */
  #countByUser: Map<string, number> | null = null
  #newest: OwnedSession | null = null
  #results = 0
  #responseBytes = 0
  #place = 0
  #changes = new SessionChanges<PlacedSession>()
  #timeMs = 0
  #sweptMs = 0

  constructor(limits: SessionLimits = DEFAULT_LIMITS) {
    this.#limits = limits
  }

  /** Cluster time of the last pass that freed the memory of expired sessions. */
  get sweptMs(): number {
    return this.#sweptMs
  }

  get size(): number {
    return this.#sessions.size
  }

  /** The number of results kept for retries. */
  get results(): number {
    return this.#results
  }

  /** The size of the kept results; see {@link responseBytesOf}. */
  get responseBytes(): number {
    return this.#responseBytes
  }

  get timeMs(): number {
    return this.#timeMs
  }

  /** The cluster time at which the longest idle session can be swept, or null if there are no sessions. */
  get sweepAtMs(): number | null {
    const [first] = this.#sessions.values()
    return first === undefined ? null : Math.max(this.#sweptMs + SWEEP_INTERVAL_MS, first.lastActiveMs + first.ttlMs + 1)
  }

  sweepsAt(timeMs: number): boolean {
    return timeMs - this.#sweptMs >= SWEEP_INTERVAL_MS
  }

  /** Whether advancing to `timeMs` would sweep more than `limit` sessions and results. */
  endsMoreThan(limit: number, timeMs: number): boolean {
    if (!this.sweepsAt(timeMs) || this.#sessions.size + this.#results <= limit) return false
    let left = limit
    for (const session of this.#sessions.values()) {
      if (isExpired(session, timeMs)) left -= 1 + session.results.size
      if (left < 0) return true
    }
    return false
  }

  /** Advances cluster time. Every command does this first. */
  advance(timeMs: number): void {
    if (this.#advanceTime(timeMs)) toEnd(this.#sweep(Number.POSITIVE_INFINITY))
  }

  /** Like `advance`, but yields every `stepEntries` sessions and results. Only `takeChanges` may be called between steps. */
  *advanceInSteps(timeMs: number, stepEntries: number): Steps<void> {
    if (this.#advanceTime(timeMs)) yield* this.#sweep(stepEntries)
  }

  /** Returns whether a sweep is due. */
  #advanceTime(timeMs: number): boolean {
    if (timeMs <= this.#timeMs) return false
    this.#timeMs = timeMs
    return this.sweepsAt(timeMs)
  }

  *#sweep(stepEntries: number): Steps<void> {
    this.#sweptMs = this.#timeMs
    let ended = 0
    for (const session of this.#sessions.values()) {
      if (!isExpired(session, this.#timeMs)) continue
      for (const [sequence, result] of session.results) {
        this.#changes.dropResult(session.id, sequence, responseBytesOf(result))
        ended += 1
        if (ended % stepEntries === 0) yield
      }
      this.#drop(session)
      ended += 1
      if (ended % stepEntries === 0) yield
    }
  }

  /** Whether the user may use the session. True for an unknown id: a later check refuses that with the same error as a wrong user. */
  isOf(id: number, user: string): boolean {
    const session = this.#sessions.get(id)
    return session === undefined || session.user === user
  }

  /**
   * Returns a session id above every log index. Unlike an index, it does not repeat in a re-created cluster. The id also depends on
   * `index`, so a delayed duplicate of `openSession` gets a new id instead of reviving an ended session whose results are lost.
   */
  uniqueId(nonce: Uint8Array, epochId: number, index: number): number {
    const hash = new StateHash()
    hash.bytes(nonce)
    hash.number(epochId)
    do hash.number(index)
    while (this.#sessions.has(FIRST_UNIQUE_ID + hash.id))
    return FIRST_UNIQUE_ID + hash.id
  }

  /** Returns the user's live session with this nonce, or opens one with this id. A full table evicts another session. */
  open(id: number, ttlMs: number, nonce: string, user = ''): CommandResult {
    // If two sessions have the same user and nonce, the older one has expired. It is iterated first, so the newer one overwrites it.
    this.#byName ??= new Map([...this.#sessions.values()].map((session) => [nameOf(session), session.id]))
    const known = this.#byName.get(nameOf({ nonce, user }))
    const existing = known === undefined ? null : this.#use(known)
    if (existing !== null) return { type: 'sessionOpened', session: existing.id, ttlMs: existing.ttlMs }
    if (this.#sessions.size >= this.#limits.sessions) this.#evictOne()
    const granted = Math.min(MAX_SESSION_TTL_MS, Math.max(MIN_SESSION_TTL_MS, ttlMs))
    this.#add({
      owner: this.#owner,
      id,
      nonce,
      ttlMs: granted,
      lastActiveMs: this.#timeMs,
      firstUnanswered: 1,
      results: new Map(),
      user,
      place: 0,
    })
    return { type: 'sessionOpened', session: id, ttlMs: granted }
  }

  /** Evicts the longest idle session of the user with the most sessions, so that one user cannot evict all other users' sessions. */
  #evictOne(): void {
    if (this.#countByUser === null) {
      this.#countByUser = new Map()
      for (const { user } of this.#sessions.values()) this.#count(user, 1)
    }
    let limit = 0
    for (const count of this.#countByUser.values()) limit = Math.max(limit, count)
    for (const session of this.#sessions.values()) if (this.#countByUser.get(session.user) === limit) return this.#remove(session)
  }

  #count(user: string, change: 1 | -1): void {
    const count = (this.#countByUser?.get(user) ?? 0) + change
    if (count === 0) this.#countByUser?.delete(user)
    else this.#countByUser?.set(user, count)
  }

  keepAlive(id: number): CommandResult {
    return this.#use(id) === null ? refused('SESSION_EXPIRED') : { type: 'sessionAlive' }
  }

  close(id: number): CommandResult {
    const session = this.#use(id)
    if (session === null) return refused('SESSION_EXPIRED')
    this.#remove(session)
    return { type: 'sessionClosed' }
  }

  /** Returns 'execute' for a new write, whose result must then be passed to `record`; otherwise the recorded result or a refusal. */
  check(stamp: WriteStamp): WriteCheck {
    const session = this.#use(stamp.session)
    if (session === null) return { refused: 'SESSION_EXPIRED' }
    this.#forgetAnswered(session, stamp.firstUnanswered)
    if (stamp.sequence < session.firstUnanswered) return { refused: 'STALE_REQUEST' }
    const answer = session.results.get(stamp.sequence)
    if (answer !== undefined) return { answer }
    const isNext = stamp.sequence === session.firstUnanswered || session.results.has(stamp.sequence - 1)
    if (stamp.isOrdered === true && !isNext) return { refused: 'OUT_OF_ORDER' }
    if (session.results.size >= this.#limits.sessionResults) return { refused: 'SESSION_LIMIT' }
    return this.#results < this.#limits.results || this.#evictForResults(session) ? 'execute' : { refused: 'SESSION_LIMIT' }
  }

  /** Whether the write must be skipped, because the session lacks a result that its stamp asks for. */
  mustSkip({ session, dependsOn, follows }: WriteStamp): boolean {
    if (dependsOn !== undefined && !hasSucceeded(this.#sessions.get(session)?.results.get(dependsOn))) return true
    return follows !== undefined && !hasRun(this.#sessions.get(session)?.results.get(follows))
  }

  /**
   * Makes room for a result by evicting another session: the longest idle one that holds at least an average share of the result limit. A
   * client acknowledges results only with its next write, so without eviction, idle clients could fill the limit and block all writers.
   */
  #evictForResults(requester: OwnedSession): boolean {
    const share = this.#limits.results / this.#limits.sessions
    for (const session of this.#sessions.values()) {
      if (session === requester || session.results.size < share) continue
      this.#remove(session)
      return true
    }
    return false
  }

  /** Records the result of a write that passed `check`. This includes refusals, so that a retry of a refused write cannot succeed. */
  record(stamp: WriteStamp, result: CommandResult): void {
    const session = this.#use(stamp.session)
    if (session === null) return
    invariant(!session.results.has(stamp.sequence), "a session's write is applied once")
    session.results.set(stamp.sequence, result)
    this.#results += 1
    const responseBytes = responseBytesOf(result)
    this.#responseBytes += responseBytes
    this.#changes.addResult(session.id, stamp.sequence, result, responseBytes)
  }

  cut(): SessionsCut {
    this.#owner = {}
    this.#newest = null
    return { timeMs: this.#timeMs, sweptMs: this.#sweptMs, sessions: [...this.#sessions.values()] }
  }

  /** Sets the times from a snapshot. Only for restoring. */
  loadTimes(timeMs: number, sweptMs: number): void {
    this.#timeMs = timeMs
    this.#sweptMs = sweptMs
  }

  /** Adds a stored session; call it in activity order. Without `place` it gets the next rank. Only for restoring. */
  load(session: SessionState, place?: number): void {
    if (place !== undefined) this.#place = place - 1
    this.#add({ ...session, owner: this.#owner, place: 0 })
    this.#results += session.results.size
    for (const result of session.results.values()) this.#responseBytes += responseBytesOf(result)
  }

  /** Sets the user of a loaded session. Only for restoring. */
  loadUser(id: number, user: string): void {
    const session = this.#sessions.get(id)
    if (session === undefined) return
    const owned = { ...session, user }
    this.#sessions.set(id, owned)
    if (this.#newest === session) this.#newest = owned
    this.#changes.setSession(id, owned)
  }

  byId(): readonly PlacedSession[] {
    return [...this.#sessions.values()].sort((a, b) => a.id - b.id)
  }

  /** The work of persisting what `takeChanges` would return now; see {@link SessionChanges.rows}. */
  get changedRows(): number {
    return this.#changes.rows
  }

  /** Returns and clears the changes to persist. The returned sessions are live objects. */
  takeChanges(): SessionChanges<PlacedSession> {
    const changes = this.#changes
    this.#changes = new SessionChanges()
    return changes
  }

  /** Returns a modifiable session and marks it as active, or null if it is unknown or expired. */
  #use(id: number): OwnedSession | null {
    if (this.#newest?.id === id) return this.#stillAlive(this.#newest)
    const found = this.#sessions.get(id)
    if (found === undefined || isExpired(found, this.#timeMs)) return null
    const session = found.owner === this.#owner ? found : { ...found, owner: this.#owner, results: new Map(found.results) }
    this.#sessions.delete(id)
    this.#sessions.set(id, session)
    this.#newest = session
    this.#place += 1
    session.place = this.#place
    this.#touch(session)
    return session
  }

  #touch(session: OwnedSession): void {
    session.lastActiveMs = this.#timeMs
    this.#changes.setSession(session.id, session)
  }

  #stillAlive(session: OwnedSession): OwnedSession | null {
    if (isExpired(session, this.#timeMs)) return null
    this.#touch(session)
    return session
  }

  #add(session: OwnedSession): void {
    this.#place += 1
    session.place = this.#place
    this.#changes.setSession(session.id, session)
    this.#sessions.set(session.id, session)
    this.#byName?.set(nameOf(session), session.id)
    this.#count(session.user, 1)
    this.#newest = session
  }

  #remove(session: OwnedSession): void {
    for (const [sequence, result] of session.results) this.#changes.dropResult(session.id, sequence, responseBytesOf(result))
    this.#drop(session)
  }

  /** Removes a session from memory. The caller must record the removal of its results in `#changes`. */
  #drop(session: OwnedSession): void {
    this.#sessions.delete(session.id)
    this.#changes.setSession(session.id, null)
    if (this.#byName?.get(nameOf(session)) === session.id) this.#byName.delete(nameOf(session))
    this.#count(session.user, -1)
    this.#results -= session.results.size
    for (const result of session.results.values()) this.#responseBytes -= responseBytesOf(result)
    if (this.#newest?.id === session.id) this.#newest = null
  }

  #forgetAnswered(session: OwnedSession, firstUnanswered: number): void {
    const from = session.firstUnanswered
    if (firstUnanswered <= from) return
    session.firstUnanswered = firstUnanswered
    const before = session.results.size
    if (firstUnanswered - from <= before) {
      for (let sequence = from; sequence < firstUnanswered; sequence++) this.#forget(session, sequence)
    } else {
      for (const sequence of session.results.keys()) if (sequence < firstUnanswered) this.#forget(session, sequence)
    }
    this.#results -= before - session.results.size
  }

  #forget(session: OwnedSession, sequence: number): void {
    const result = session.results.get(sequence)
    if (result === undefined) return
    session.results.delete(sequence)
    const responseBytes = responseBytesOf(result)
    this.#responseBytes -= responseBytes
    this.#changes.dropResult(session.id, sequence, responseBytes)
  }
}
