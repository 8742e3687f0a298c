/** Checks, over the native protocol, that a server continues the history that the client has seen. */
import type { StoreAnswer, StoreRequest } from '@balsa/kv/internal'
import {
  type ClientQuery,
  type ClientQueryAnswer,
  decodeCommand,
  MAX_PAGE_BYTES,
  PLAIN_RANGE,
  refusalError,
  type WatchedEvents,
  type WatchRequest,
} from '@balsa/machine/internal'
import { BalsaError, type Clock } from '@balsa/raft'
import type { RequestFilter, ServerConnection, Unnumbered } from '../connection.js'
import { asRefusal, HistoryGate } from './history-gate.js'
import type { SeenHistory } from './seen-history.js'

/**
 * A session opened at cluster version 1. Its id is a log index, so a re-created cluster may give the same id to another client. Before
 * using it on a new connection, the client resends the `open` command: only its own session matches that command's nonce.
 */
interface LegacySession {
  readonly id: number
  readonly open: Uint8Array
}

/** What a client has seen of its cluster. All of its connections share this state. */
export interface ClientHistory {
  readonly seen: SeenHistory
  legacySession: LegacySession | null
  /** The ids of sessions that this client opened at cluster version 1, and that the cluster has since lost or given to another client. */
  readonly lostSessions: Set<number>
}

export interface NativeGuardOptions {
  readonly clock: Clock
  readonly history: ClientHistory
  readonly onVerified: () => void
  readonly onForeign: (error: BalsaError) => void
}

/** A query for the store's revision that needs no permission on any key. */
const REVISION_QUERY: ClientQuery = { type: 'lease', lease: 0n, withKeys: false, keysFrom: '' }
const EXPIRED: StoreAnswer = { type: 'result', result: { type: 'refused', code: 'SESSION_EXPIRED' } }

/** Holds back one connection's requests until its history check passes, and records the revisions that the client sees. */
export class NativeGuard implements RequestFilter {
  readonly #connection: ServerConnection
  readonly #history: ClientHistory
  readonly #gate: HistoryGate
  /** The guard's own request, which is never held back. */
  #probe: Unnumbered | null = null
  #confirmedSession: LegacySession | null = null
  #isConfirming = false

  constructor(connection: ServerConnection, { clock, history, onVerified, onForeign }: NativeGuardOptions) {
    this.#connection = connection
    this.#history = history
    this.#gate = new HistoryGate({
      endpoint: connection.endpoint,
      clock,
      check: () => (history.seen.isEmpty ? null : this.#check()),
      onVerified: () => {
        this.#recordEpoch()
        onVerified()
      },
      onForeign: (error) => {
        connection.fail(error)
        onForeign(error)
      },
      release: (error) => connection.release(error, (request) => !isStale(request)),
    })
  }

  get isVerified(): boolean {
    return this.#gate.isVerified
  }

  admit(request: Unnumbered | 'watch'): boolean | StoreAnswer {
    if (request === this.#probe) return true
    if (!this.#gate.admits(isStale(request))) return false
    if (request === 'watch' || request.type !== 'write') return true
    const { legacySession, lostSessions } = this.#history
    if (lostSessions.size > 0 && lostSessions.has(sessionOf(request.command))) return EXPIRED
    if (legacySession === null || legacySession === this.#confirmedSession) return true
    if (!this.#isConfirming) void this.#confirm(legacySession)
    return false
  }

  recordAnswer(request: StoreRequest, answer: StoreAnswer): void {
    const history = this.#history
    if (this.#recordEpoch()) history.seen.recordAnswer(request, answer)
    if (request.type !== 'write' || answer.type !== 'result' || answer.result.type !== 'sessionOpened') return
    const id = answer.result.session
    history.lostSessions.delete(id)
    this.#confirmedSession = history.legacySession = history.seen.checkpoint === null ? { id, open: request.command } : null
  }

  recordEvents(request: WatchRequest, watched: WatchedEvents): void {
    if (this.#recordEpoch()) this.#history.seen.recordEvents(request, watched)
  }

  /** Resolves if this member belongs to the client's cluster and reaches a quorum. */
  reachQuorum(): Promise<unknown> {
    return this.#send({ type: 'query', query: REVISION_QUERY, consistency: 'linearizable' })
  }

  close(): void {
    this.#gate.close()
  }

  #recordEpoch(): boolean {
    return this.isVerified && this.#history.seen.recordEpoch(this.#connection.cluster?.epoch ?? null)
  }

  async #check(): Promise<boolean> {
    const { seen } = this.#history
    const { checkpoint } = seen
    if (checkpoint === null)
      return seen.isContainedIn({
        revision: async (fresh) => (await this.#query(REVISION_QUERY, fresh)).revision,
        modRevisionAt: (key, revision, fresh) => this.#modRevisionAt(key, revision, fresh),
      })
    if (this.#connection.cluster === null) {
      // The client's cluster has had an epoch, and this 0.1.0 member has none. If it reaches a quorum, it must be in another cluster.
      await this.#query(REVISION_QUERY, true)
      return false
    }
    const answer = await this.#ask({ type: 'history', checkpoint })
    return answer.type === 'history' && answer.contained
  }

  async #modRevisionAt(key: Uint8Array, revision: number, fresh: boolean): Promise<number> {
    const request = { ...PLAIN_RANGE, key, rangeEnd: new Uint8Array(0), revision, keysOnly: true }
    const answer = await this.#query({ type: 'range', request, maxBytes: MAX_PAGE_BYTES }, fresh)
    if (answer.type !== 'range') throw unexpected(answer.type)
    if (answer.refusal !== null) throw refusalError(answer.refusal)
    return answer.result?.entries[0]?.modRevision ?? 0
  }

  async #confirm(session: LegacySession): Promise<void> {
    const history = this.#history
    let failure: BalsaError | null = null
    this.#isConfirming = true
    try {
      const answer = await this.#ask({ type: 'write', command: session.open })
      if (answer.type !== 'result') throw unexpected(answer.type)
      const { result } = answer
      if (result.type === 'refused') throw refusalError(result.code)
      if (result.type === 'sessionOpened' && result.session === session.id) this.#confirmedSession = session
      else if (history.legacySession === session) {
        history.lostSessions.add(session.id)
        history.legacySession = null
      }
    } catch (error) {
      failure = asRefusal(error)
    }
    this.#isConfirming = false
    this.#connection.release(failure, (request) => request !== 'watch' && request.type === 'write')
  }

  async #query(query: ClientQuery, fresh: boolean): Promise<ClientQueryAnswer> {
    const answer = await this.#ask({ type: 'query', query, consistency: fresh ? 'linearizable' : 'stale' })
    if (answer.type !== 'answer') throw unexpected(answer.type)
    return answer.answer
  }

  #ask(request: Unnumbered): Promise<StoreAnswer> {
    this.#probe = request
    return this.#send(request)
  }

  #send(request: Unnumbered): Promise<StoreAnswer> {
    return new Promise((onAnswer, onError) => void this.#connection.request(request, { onAnswer, onError }))
  }
}

const unexpected = (type: string): BalsaError => new BalsaError('MALFORMED', `the history check got an unexpected response: ${type}`)

const isStale = (request: Unnumbered | 'watch'): boolean =>
  request !== 'watch' && (request.type === 'status' || ('consistency' in request && request.consistency === 'stale'))

/** Returns the id of the session that a command uses, or 0. */
function sessionOf(bytes: Uint8Array): number {
  const command = decodeCommand(bytes)
  if ('session' in command) return command.session
  return ('stamp' in command ? command.stamp?.session : undefined) ?? 0
}
