/** Two production clients on simulated connections, and the history of their calls. */
import { BalsaError, crc32, type ErrorCode } from '@balsa/raft'
import { type Operation, type RegisterInput, registerModel, type RegisterOutput } from '@balsa/sim/checker'
import { MemberClock, search, type SimStreams } from '@balsa/sim/internal'
import { type CallAction, checkCall, type ClientName, CLIENTS, LIMITS, ActionRefusal } from '../actions.js'
import type { CallView } from '../protocol.js'
import { ObservedClient, SESSION, type SentRequest } from './attempts.js'
import type { CheckedWorld, CommittedLog } from './checker.js'
import { describeCall, namesOf, textOf } from './describe.js'
import type { Say } from './narrator.js'

interface Call {
  view: CallView
  operation: Operation<RegisterInput, RegisterOutput>
  readonly abort: AbortController
  /** The latest request for this call, or for the session that it needs. */
  sent: SentRequest | null
  /** The position of that request among all requests. */
  sentAt: number
}

const NEVER_FAILS = { alive: true, paused: false, hold: (): void => undefined }
/** Client timeouts. The session TTL is longer than a run, so that no keep-alive entries clutter the log. */
const TIMEOUTS = { attemptTimeoutMs: 200, connectTimeoutMs: 100, deadlineMs: 5000, sessionTtlMs: 4 * LIMITS.runMs }
const MAX_SEARCH_STEPS = 50_000

/** Why a call has failed. */
const FAILURES: Partial<Record<ErrorCode, string>> = {
  ABORTED: 'it was given up before it could take effect',
  DEADLINE: 'no member served it in time, and it had no effect',
  OUTCOME_UNKNOWN: 'it may or may not take effect',
  CLUSTER_MISMATCH: 'the cluster has lost a write that this client saw, so the client no longer trusts it',
}

/** Why a request is sent again. Each follows the member's name. */
const RETRY_REASONS: Partial<Record<ErrorCode, string>> = {
  NOT_LEADER: 'is not the leader',
  NO_LEADER: 'knows no leader',
  LEADERSHIP_LOST: 'has lost its leadership',
  SUPERSEDED: 'has lost its leadership',
  UNAVAILABLE: 'cannot be reached',
  OUTCOME_UNKNOWN: 'has not confirmed it',
  CLUSTER_MISMATCH: 'lacks a write that the client has seen',
}

const isPending = ({ view }: Call): boolean => view.outcome === 'pending'

export class Clients {
  /** Whether a linearizability check has reached MAX_SEARCH_STEPS without a verdict. */
  isUndecided = false
  readonly #calls: Call[] = []
  readonly #clients: Record<ClientName, ObservedClient>
  readonly #world: CheckedWorld
  readonly #streams: SimStreams
  readonly #committed: CommittedLog
  readonly #say: Say
  #order = 0
  #requests = 0

  constructor(world: CheckedWorld, streams: SimStreams, committed: CommittedLog, say: Say) {
    this.#world = world
    this.#streams = streams
    this.#committed = committed
    this.#say = say
    this.#clients = { A: this.#open('A'), B: this.#open('B') }
  }

  get calls(): CallView[] {
    return this.#calls.map(({ view }) => view)
  }

  /** The keys that the clients have used so far, sorted. */
  get keys(): string[] {
    return [...new Set(this.#calls.map(({ operation }) => operation.key))].sort()
  }

  /** Whether a pending get was last sent to this member. */
  readsAt(id: number): boolean {
    return this.#calls.some((call) => isPending(call) && call.operation.input.f === 'get' && call.sent?.member === `m${id}`)
  }

  call(action: CallAction): void {
    checkCall(action)
    if (this.#calls.filter(isPending).length >= LIMITS.pendingCalls)
      throw new ActionRefusal(`${LIMITS.pendingCalls} calls are pending. Give one up, or play on until one of them ends.`)
    const { type, client, key, value } = action
    this.#updateEndpoints(client)
    const call: Call = {
      view: { client, text: describeCall(type, key, value), outcome: 'pending', result: 'pending', retries: 0 },
      operation: {
        process: CLIENTS.indexOf(client) + 1,
        key,
        input: type === 'get' ? { f: type } : { f: type, value },
        output: null,
        calledAt: this.#order++,
        calledMs: this.#world.nowMs,
        returnedAt: Infinity,
        returnedMs: Infinity,
      },
      abort: new AbortController(),
      sent: null,
      sentAt: 0,
    }
    this.#calls.push(call)
    this.#say('major', `Client ${client} calls ${call.view.text}.`)
    this.#perform(call, action).catch((error: unknown) => this.#world.fail(error))
  }

  /** Aborts a pending call. The first call of a run has the number 1. */
  giveUp(number: number): void {
    const call = this.#calls[number - 1]
    if (call === undefined || !isPending(call)) throw new ActionRefusal(`Call ${number} is not pending.`)
    this.#say('major', `Client ${call.view.client} gives up ${call.view.text}.`)
    call.abort.abort()
  }

  get #members() {
    return (this.#committed.configuration ?? this.#world.founding).members
  }

  #open(name: ClientName): ObservedClient {
    const endpoints = this.#members.map(({ clientAddress }) => clientAddress)
    const options = {
      ...TIMEOUTS,
      endpoints: name === 'A' ? endpoints : endpoints.toReversed(),
      dialer: this.#streams.dialer(CLIENTS.indexOf(name), NEVER_FAILS),
      clock: new MemberClock(this.#world.scheduler, NEVER_FAILS, { offsetMs: 0, rate: 1, turnMs: 0 }),
      random: this.#world.random.fork(),
      crc32,
    }
    return new ObservedClient(options, (request) => this.#recordRequest(name, request))
  }

  /** An idle client never hears of new members, so it gets their addresses as from an operator. Its pending calls carry on. */
  #updateEndpoints(name: ClientName): void {
    if (this.#members.every(({ clientAddress }) => this.#clients[name].endpoints.includes(clientAddress))) return
    this.#clients[name] = this.#open(name)
    this.#say('detail', `Client ${name} connects anew, with the addresses of ${namesOf(this.#members.map(({ id }) => id))}.`)
  }

  #recordRequest(client: ClientName, request: SentRequest): void {
    for (const subject of request.subjects) {
      const isCarried = ({ view, operation }: Call): boolean => (subject === SESSION ? operation.input.f !== 'get' : view.text === subject)
      const calls = this.#calls.filter((call) => isPending(call) && call.view.client === client && isCarried(call))
      // Equal calls are sent in turn.
      const [call] = calls.sort((a, b) => a.sentAt - b.sentAt)
      if (call === undefined) continue
      const { sent: previous, view } = call
      call.sent = request
      call.sentAt = ++this.#requests
      if (previous === null || previous.outcome === 'answered') continue
      call.view = { ...view, retries: view.retries + 1 }
      const reason = previous.outcome === null ? 'has not responded' : (RETRY_REASONS[previous.outcome] ?? 'has refused it')
      this.#say('detail', `Client ${client} retries ${view.text} at ${request.member}, because ${previous.member} ${reason}.`)
    }
  }

  async #perform(call: Call, { type, client, key, value }: CallAction): Promise<void> {
    const conclude = (ending: string, reason = ''): void => {
      const { text, retries } = call.view
      const after = retries === 0 ? '' : ` after ${retries} ${retries === 1 ? 'retry' : 'retries'}`
      this.#say('major', `Client ${client}: ${text} ${ending}${after}${reason}.`)
    }
    try {
      const store = this.#clients[client]
      const options = { signal: call.abort.signal }
      const entry = type === 'get' ? await store.get(key, options) : await store[type](key, value, options).then(() => null)
      const read = entry === null ? null : textOf(entry.value)
      const output = type === 'get' ? { value: read } : 'done'
      call.operation = { ...call.operation, output, returnedAt: this.#order++, returnedMs: Math.ceil(this.#world.nowMs) }
      call.view = { ...call.view, outcome: 'ok', result: type === 'get' ? registerModel.describeState(read) : 'ok' }
      conclude(`returns ${call.view.result}`)
    } catch (error) {
      if (!(error instanceof BalsaError)) throw error
      const reason = FAILURES[error.code] ?? error.message
      call.view = { ...call.view, outcome: error.family === 'refused' ? 'refused' : 'unknown', result: error.code, reason }
      conclude(`fails with ${error.code}`, `: ${reason}`)
    }
    this.#check(call)
  }

  #check({ view, operation: { key } }: Call): void {
    const calls = this.#calls.filter((call) => call.operation.key === key && call.view.outcome !== 'refused')
    const history = calls.map(({ operation }) => operation)
    const found = search(history, registerModel, MAX_SEARCH_STEPS)
    this.isUndecided ||= found.verdict === 'undecided'
    if (found.verdict !== 'not linearizable') return
    const { order, state, impossible } = found.stuck
    const linesOf = (operations: typeof order): string[] =>
      operations.flatMap((one) => calls.filter((call) => call.operation === one).map(lineOf))
    const lines = [
      `No order of the calls explains why ${view.text} returned ${view.result}.`,
      ...(order.length === 0 ? [] : ['The longest order that works:', ...linesOf(order)]),
      `Then ${key} is ${registerModel.describeState(state)}, and none of these can come next:`,
      ...linesOf(impossible),
    ]
    this.#world.report('linearizability', lines.join('\n'))
  }
}

function lineOf({ view: { client, text, outcome, result }, operation: { calledMs, returnedMs } }: Call): string {
  const ending = outcome === 'ok' ? `returned ${result} at ${returnedMs} ms` : 'without a result'
  return `• Client ${client}: ${text}, called at ${calledMs} ms, ${ending}`
}
