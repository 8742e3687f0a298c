/** Two production clients on simulated connections, and the history of their calls. */
import { Client } from '@balsa/client'
import { BalsaError, crc32 } from '@balsa/raft'
import { checkHistory, type Operation, type RegisterInput, registerModel, type RegisterOutput } from '@balsa/sim/checker'
import { MemberClock, type SimStreams } from '@balsa/sim/internal'
import { type CallAction, checkCall, type ClientName, CLIENTS, LIMITS, ActionRefusal } from '../actions.js'
import type { CallView } from '../protocol.js'
import type { CheckedWorld } from './checker.js'
import { describeCall, textOf } from './describe.js'
import type { Say } from './narrator.js'

interface Call {
  view: CallView
  operation: Operation<RegisterInput, RegisterOutput>
}

const NEVER_FAILS = { alive: true, paused: false, hold: (): void => undefined }
/** Client timeouts. The session TTL is longer than a run, so that no keep-alive entries clutter the log. */
const TIMEOUTS = { attemptTimeoutMs: 200, connectTimeoutMs: 100, deadlineMs: 5000, sessionTtlMs: 4 * LIMITS.runMs }
const MAX_SEARCH_STEPS = 50_000

export class Clients {
  /** Whether a linearizability check has reached MAX_SEARCH_STEPS without a verdict. */
  isUndecided = false
  readonly #calls: Call[] = []
  readonly #clients: Record<ClientName, Client>
  readonly #world: CheckedWorld
  readonly #say: Say
  #order = 0

  constructor(world: CheckedWorld, streams: SimStreams, say: Say) {
    this.#world = world
    this.#say = say
    const endpoints = world.founding.members.map(({ clientAddress }) => clientAddress)
    const open = (name: ClientName, known: readonly string[]): Client =>
      Client.open({
        ...TIMEOUTS,
        endpoints: known,
        dialer: streams.dialer(CLIENTS.indexOf(name), NEVER_FAILS),
        clock: new MemberClock(world.scheduler, NEVER_FAILS, { offsetMs: 0, rate: 1, turnMs: 0 }),
        random: world.random.fork(),
        crc32,
      })
    this.#clients = { A: open('A', endpoints), B: open('B', endpoints.toReversed()) }
  }

  get calls(): CallView[] {
    return this.#calls.map(({ view }) => view)
  }

  /** The keys that the clients have used so far, sorted. */
  get keys(): string[] {
    return [...new Set(this.#calls.map(({ operation }) => operation.key))].sort()
  }

  call(action: CallAction): void {
    checkCall(action)
    if (this.calls.filter(({ outcome }) => outcome === 'pending').length >= LIMITS.pendingCalls)
      throw new ActionRefusal(`${LIMITS.pendingCalls} calls are pending. Play on until one of them ends.`)
    const { type, client, key, value } = action
    const call: Call = {
      view: { client, text: describeCall(type, key, value), outcome: 'pending', result: 'pending' },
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
    }
    this.#calls.push(call)
    this.#say('major', `Client ${client} calls ${call.view.text}.`)
    this.#perform(call, action).catch((error: unknown) => this.#world.fail(error))
  }

  async #perform(call: Call, { type, client, key, value }: CallAction): Promise<void> {
    try {
      const store = this.#clients[client]
      const entry = type === 'get' ? await store.get(key) : await store[type](key, value).then(() => null)
      const read = entry === null ? null : textOf(entry.value)
      const output = type === 'get' ? { value: read } : 'done'
      call.operation = { ...call.operation, output, returnedAt: this.#order++, returnedMs: Math.ceil(this.#world.nowMs) }
      call.view = { ...call.view, outcome: 'ok', result: type === 'get' ? registerModel.describeState(read) : 'ok' }
    } catch (error) {
      if (!(error instanceof BalsaError)) throw error
      call.view = { ...call.view, outcome: error.family === 'refused' ? 'refused' : 'unknown', result: error.code }
    }
    this.#say('major', `Client ${client}: ${call.view.text} ${call.view.outcome === 'ok' ? 'returns' : 'fails with'} ${call.view.result}.`)
    this.#check(call)
  }

  #check({ view, operation: { key } }: Call): void {
    const history = this.#calls
      .filter((call) => call.operation.key === key && call.view.outcome !== 'refused')
      .map(({ operation }) => operation)
    const { verdict, failures } = checkHistory(history, registerModel, { maxSteps: MAX_SEARCH_STEPS })
    this.isUndecided ||= verdict === 'undecided'
    if (verdict !== 'not linearizable') return
    const summary = `No order of the calls explains why ${view.text} returned ${view.result}.`
    this.#world.report('linearizability', `${summary}\n${failures[0]?.explanation}`)
  }
}
