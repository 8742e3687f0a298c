import {
  clientAnswer,
  type ClientQuery,
  type ClientQueryAnswer,
  type CommandResult,
  type Credentials,
  encodeCommand,
  type Guard,
  keyRefusal,
  type KvAnswer,
  MAX_MEMBER_FRAME_BYTES,
  MAX_PAGE_BYTES,
  type MemberStatus,
  outcomeBytes,
  type Principal,
  type QueryCaller,
  rangeRefusal,
  type Refusal,
  refusalError,
  refusalOf,
  wireError,
  type WriteRequest,
} from '@balsa/kv'
import { type AgedAnswer, BalsaError, type Clock } from '@balsa/raft'
import type { Admission, MemberAnswer, MemberRequest, MemberWatches, RequestHandler } from './client-session.js'
import { type AdminRequests, describeAdmin } from './admin-requests.js'
import { adminRefusal } from '../auth/admin-rights.js'
import type { Doorkeeper } from '../auth/doorkeeper.js'
import { GuardedStore } from '../auth/guarded-store.js'
import { errorFields, type Logger } from '../base/logger.js'
import { countProposal, type MemberMetrics } from '../base/metrics/member-metrics.js'
import { excessOf, excessOfTxn, type RequestLimits } from './request-limits.js'
import type { MemberStore } from '../store/member-store.js'
import type { WriteAdmission } from '../store/write-admission.js'

export interface MemberRequestsOptions {
  readonly writes: Pick<WriteAdmission, 'propose'>
  readonly store: MemberStore
  readonly guard: Guard
  readonly doorkeeper: Pick<Doorkeeper, 'login' | 'tokenOfCertificate' | 'stillHolds'>
  /** Who asks. Default: nobody who has proved anything (null). */
  readonly principal?: Principal
  readonly clock: Clock
  readonly metrics: MemberMetrics
  /** A request that is not answered after this time ends: DEADLINE (refused) or OUTCOME_UNKNOWN (unknown). */
  readonly requestTimeoutMs: number
  readonly requestLimits: RequestLimits
  readonly status: () => MemberStatus
  readonly admin: Pick<AdminRequests, 'handle'>
  readonly logger: Logger
  /** Puts the names of members in place of the numbers that consensus knows them by. */
  readonly withNames: (text: string) => string
}

type Answer = (answer: MemberAnswer) => void

/** A client that was told where the leader is, and is back after so long, has not reached it. Once in a while it is to try again. */
const BACK_AFTER_MS = 250
const TRY_AGAIN_AFTER_MS = 60_000

const ELSEWHERE_HINT = 'This member does not know where clients reach the leader: name all members in the endpoints.'

/** Consensus knows who leads; where clients reach it, it may not. */
function withLeaderAddress(error: unknown, status: () => MemberStatus): unknown {
  if (!(error instanceof BalsaError) || error.code !== 'NOT_LEADER' || error.leaderAddress !== undefined) return error
  const { leaderId, leaderAddress } = status()
  if (leaderId === null || leaderAddress === '' || leaderId !== error.leaderId) return error
  return new BalsaError(error.code, `the leader is at ${leaderAddress}`, { leaderId, leaderAddress, cause: error })
}

/**
 * Client requests as calls of the replica. Linearizable reads work on every member; all that arrive in one turn share one round of
 * consensus.
 */
export class MemberRequests implements RequestHandler {
  readonly watching: MemberWatches
  readonly #options: MemberRequestsOptions
  readonly #principal: Principal
  /** With what he who asks may not read refused. */
  readonly #store: GuardedStore
  /** Which connections were told where the leader is, and when. */
  readonly #sentAway = new WeakMap<QueryCaller, { readonly leaderId: number | undefined; readonly atMs: number }>()

  constructor(options: MemberRequestsOptions) {
    this.#options = options
    const { clock, requestTimeoutMs, status, principal = null } = options
    this.#principal = principal
    const store = new GuardedStore({ ...options, principal })
    this.#store = store
    this.watching = {
      watches: store.watches,
      barrier: async (fresh) => {
        const consistency = fresh ? 'linearizable' : 'stale'
        await store.readWithAge({ type: 'stats' }, { consistency, untilMs: clock.now() + requestTimeoutMs })
      },
      hasLeader: () => status().leaderId !== null,
    }
  }

  greeting(): { readonly clusterId: number; readonly memberId: number; readonly leaderAddress: string } {
    const { clusterId, memberId, leaderAddress } = this.#options.status()
    return { clusterId, memberId, leaderAddress }
  }

  admit(certificateName: string): Admission {
    const token = this.#options.doorkeeper.tokenOfCertificate(certificateName)
    return token === '' ? { token, handler: this } : this.#admission(certificateName, token)
  }

  async login(credentials: Credentials, challenge: string, from: string, signal: AbortSignal): Promise<Admission> {
    const token = await this.#options.doorkeeper.login(credentials, challenge, from, signal)
    // From here on nothing comes in between.
    if (token !== '' && !this.stillHolds(token)) throw refusalError('UNAUTHENTICATED')
    return this.#admission(credentials.user, token)
  }

  #admission(user: string, token: string): Admission {
    // While nobody has to prove anything nobody does.
    return { token, handler: new MemberRequests({ ...this.#options, principal: token === '' ? null : user }) }
  }

  stillHolds(token: string): boolean {
    return this.#options.doorkeeper.stillHolds(token)
  }

  handle(request: MemberRequest, answer: Answer, caller?: QueryCaller): void {
    switch (request.type) {
      case 'get':
        return this.#get(request, answer)
      case 'query':
        return this.#query(request, answer, caller)
      case 'write':
        return this.#write(request, answer, caller)
      case 'status':
        return answer({ type: 'status', id: request.id, status: this.#options.status() })
      case 'admin':
        return this.#admin(request, answer)
    }
  }

  #admin({ id, admin }: MemberRequest & { readonly type: 'admin' }, answer: Answer): void {
    const { logger, guard } = this.#options
    const refusal = adminRefusal(guard, this.#principal, admin)
    if (refusal !== null) return answer(this.#failed(id, refusal))
    const asked = describeAdmin(admin)
    if (asked !== null) logger.info(asked, 'asked by an operator')
    this.#options.admin.handle(admin).then(
      (result) => {
        if (asked !== null) logger.info(asked, 'done for an operator')
        answer({ type: 'admin', id, admin: result })
      },
      (error: unknown) => {
        const known = withLeaderAddress(error, this.#options.status)
        if (asked !== null) logger.info({ ...asked, ...errorFields(known) }, 'not done for an operator')
        answer(this.#failed(id, known))
      },
    )
  }

  #failed(id: number, error: unknown): MemberAnswer {
    const wire = wireError(error)
    const lost = wire.code === 'NOT_LEADER' && wire.leaderAddress === ''
    return {
      type: 'error',
      id,
      error: { ...wire, message: this.#options.withNames(wire.message), hint: lost ? ELSEWHERE_HINT : wire.hint },
    }
  }

  #get({ id, key, consistency, maxStaleMs }: MemberRequest & { readonly type: 'get' }, answer: Answer): void {
    const refusal = asError(keyRefusal(key))
    if (refusal !== null) return answer(this.#failed(id, refusal))
    const { clock, requestTimeoutMs } = this.#options
    const found = ({ answer: result, ageMs }: AgedAnswer<KvAnswer>): void => {
      if (result.type === 'get') answer({ type: 'value', id, revision: result.revision, ageMs, record: result.record })
      else answer(this.#failed(id, new BalsaError('INVALID', 'the store gave no value')))
    }
    // The key is a view of the received bytes and the store reads it later: nobody changes those bytes.
    this.#store
      .readWithAge(
        { type: 'get', key },
        { untilMs: clock.now() + requestTimeoutMs, consistency, ...(maxStaleMs === undefined ? {} : { maxStaleMs }) },
      )
      .then(found, (error: unknown) => answer(this.#failed(id, error)))
  }

  #query({ id, query, consistency, maxStaleMs }: MemberRequest & { readonly type: 'query' }, answer: Answer, caller?: QueryCaller): void {
    const { clock, requestTimeoutMs } = this.#options
    const refusal = queryRefusal(query, this.#options.requestLimits)
    if (refusal !== null) return answer(this.#failed(id, refusal))
    const bounded = { ...withinFrame(query), caller }
    const untilMs = clock.now() + requestTimeoutMs
    this.#store
      .readWithAge(bounded, { untilMs, consistency, ...(maxStaleMs === undefined ? {} : { maxStaleMs }) })
      .then(async ({ answer: result, ageMs }) => ({ type: 'answer' as const, id, ageMs, answer: sendable(await clientAnswer(result)) }))
      .then(answer, (error: unknown) => answer(this.#failed(id, error)))
  }

  /** The command as it goes into the log. Only members say for whom they ask. */
  #signed({ command, parsed }: WriteRequest): Uint8Array | BalsaError {
    if (this.#principal === '') return command
    const { enabled } = this.#options.guard.authorizer
    if (parsed.user !== undefined) {
      // A member asks, and this one has not heard yet that there are users.
      if (!enabled) return new BalsaError('UNAVAILABLE', 'this member does not know of users yet', { hint: 'Try again in a moment.' })
      return new BalsaError('INVALID', 'only members ask for others')
    }
    if (!enabled) return command
    return this.#principal === null ? refusalError('UNAUTHENTICATED') : encodeCommand({ ...parsed, user: this.#principal })
  }

  /** Its client has not reached the leader of whom this member has told it: this member has to hand its writes on. */
  #isBack(caller: QueryCaller, error: unknown, nowMs: number): boolean {
    if (!(error instanceof BalsaError) || error.code !== 'NOT_LEADER' || error.leaderAddress === undefined) return false
    const { leaderId } = error
    const before = this.#sentAway.get(caller)
    if (before === undefined || before.leaderId !== leaderId || nowMs - before.atMs >= TRY_AGAIN_AFTER_MS) {
      this.#sentAway.set(caller, { leaderId, atMs: nowMs })
      return false
    }
    return nowMs - before.atMs >= BACK_AFTER_MS
  }

  #write(request: WriteRequest, answer: Answer, caller?: QueryCaller): void {
    const { id, parsed } = request
    const { writes, clock, metrics, requestTimeoutMs, requestLimits } = this.#options
    const refusal = asError(refusalOf(parsed)) ?? excessOf(parsed, requestLimits)
    if (parsed.type === 'space') return answer(this.#failed(id, new BalsaError('INVALID', 'only members say how much space there is')))
    if (refusal !== null) return answer(this.#failed(id, refusal))
    const command = this.#signed(request)
    if (command instanceof BalsaError) return answer(this.#failed(id, command))
    const startMs = clock.now()
    const untilMs = startMs + requestTimeoutMs
    const done = (result: CommandResult): void => answer({ type: 'result', id, result })
    writes.propose(command, { untilMs }, parsed).then(
      ({ result }) => {
        countProposal(metrics, 'ok', clock.now() - startMs)
        done(result)
      },
      (error: unknown) => {
        countProposal(metrics, error instanceof BalsaError ? error.family : 'unknown', clock.now() - startMs)
        const known = withLeaderAddress(error, this.#options.status)
        // A member that asks hears by itself who leads, and its write must not go round.
        const isBack = caller !== undefined && this.#principal !== '' && this.#isBack(caller, known, startMs)
        if (!isBack || parsed.type === 'advance') return answer(this.#failed(id, known))
        this.#store.execute(parsed, { untilMs }).then(done, (failure: unknown) => answer(this.#failed(id, failure)))
      },
    )
  }
}

const asError = (refusal: Refusal | null): BalsaError | null => (refusal === null ? null : new BalsaError(refusal.code, refusal.message))

function queryRefusal(query: ClientQuery, limits: RequestLimits): BalsaError | null {
  if (query.type === 'range') return asError(rangeRefusal(query.request))
  return query.type === 'txn' ? excessOfTxn(query.txn, limits) : null
}

/** Nothing is gathered that cannot be sent. */
function withinFrame(query: ClientQuery): ClientQuery {
  if (query.type === 'range') return { ...query, maxBytes: Math.min(query.maxBytes, MAX_PAGE_BYTES) }
  if (query.type !== 'txn') return query
  let all = 0
  return { ...query, found: (bytes) => requireSendable((all += bytes)) }
}

/** An entry costs so much beside its key and value, at most. */
const ENTRY_BYTES = 48

/** Answers in the order of keys are cut into pages; what cannot be cut must fit as it is: TOO_LARGE. */
function sendable(answer: ClientQueryAnswer): ClientQueryAnswer {
  requireSendable(sizeOf(answer))
  return answer
}

function requireSendable(bytes: number): void {
  if (bytes < MAX_MEMBER_FRAME_BYTES - ENTRY_BYTES) return
  throw new BalsaError('TOO_LARGE', `the answer has ${bytes} bytes or more, and cannot be given in parts`, {
    hint: 'Set a limit, or read in the order of the keys.',
  })
}

function sizeOf(answer: ClientQueryAnswer): number {
  if (answer.type === 'leases') return 8 * answer.leases.length
  let bytes = 0
  if (answer.type === 'txn') bytes += answer.outcome === null ? 0 : outcomeBytes(answer.outcome)
  if (answer.type === 'range') for (const { key, value } of answer.result?.entries ?? []) bytes += key.length + value.length + ENTRY_BYTES
  if (answer.type === 'lease') for (const key of answer.lease?.keys ?? []) bytes += key.length + 4
  return bytes
}
