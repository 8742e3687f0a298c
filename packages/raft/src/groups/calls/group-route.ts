/**
 * One host's calls to one group, which is known by its id. They go to members by their ids, so none can reach another group of that name.
 *
 * With `exactlyOnce`, the session is this host's. Host d sends a command to the leader on a, which commits it and crashes. Then d sends
 * the same bytes to b, whose session table has the first result.
 */
import { BalsaError } from '@balsa/util/internal'
import { asIndex, asTerm, type MemberId } from '../../base/types.js'
import type { CallGuards, CallOptions } from '../../replica/calls/calls.js'
import { PendingBytes } from '../../replica/calls/pending-bytes.js'
import { ProposalLine } from '../../replica/calls/proposal-line.js'
import type { Proposed } from '../../replica/calls/proposals.js'
import { retryCall } from '../../replica/calls/retry.js'
import type { ReadOptions } from '../../replica/reads/read-options.js'
import { EXACTLY_ONCE_TAG } from '../../replica/sessions/session-format.js'
import { requireResult, SessionProposer } from '../../replica/sessions/session-proposer.js'
import type { Applied, SessionOutcome } from '../../replica/sessions/session-table.js'
import type { HostedMember, ListedGroup } from '../group-list.js'
import { NO_BYTES, type Outcome, type Request, type Served } from './call-messages.js'
import type { CallPorts } from './call-ports.js'
import { Dispatcher } from './dispatcher.js'
import { Exchange, type SharedByExchanges } from './exchange.js'
import { errorOf } from './thrown.js'

/** In heartbeats: how long a member may take for an attempt. That covers an election, unless the attempt is a stale read. */
const PATIENCE = 24
const STALE_PATIENCE = 4

export interface CommandOptions extends CallOptions {
  /** The version that the command needs, if this host knows it. */
  readonly machineVersion?: number | undefined
}

const limitOf = ({ untilMs = Infinity, signal }: CallOptions): CallOptions => (signal === undefined ? { untilMs } : { untilMs, signal })

export class GroupRoute {
  readonly exchange: Exchange
  /** The group as the list has last shown it. */
  group: ListedGroup
  isClosed = false
  readonly #ports: CallPorts
  readonly #guards: CallGuards
  /** Serves all calls but stale reads. It prefers the leader. */
  readonly #current: Dispatcher
  /** Serves stale reads, which need no leader. It prefers this host's own member. */
  readonly #stale: Dispatcher
  /** Serves the requests for the members' `GroupService`, once there is one. It prefers the leader. */
  #service: Dispatcher | null = null
  readonly #line: ProposalLine
  readonly #pendingBytes: PendingBytes
  readonly #session: SessionProposer<unknown> | null

  constructor(ports: CallPorts, guards: CallGuards, shared: SharedByExchanges, group: ListedGroup) {
    const { clock, calls, heartbeatIntervalMs, name } = ports
    this.#ports = ports
    this.#guards = guards
    this.group = group
    this.exchange = new Exchange(ports, shared)
    this.#current = this.#toLeader({ type: 'caughtUp', payload: NO_BYTES })
    this.#stale = new Dispatcher(ports, guards, this.exchange, {
      members: this.#members,
      probe: () => ({ type: 'readable', payload: NO_BYTES, index: this.exchange.appliedIndex }),
      patienceMs: Math.ceil(STALE_PATIENCE * heartbeatIntervalMs),
      isPreferred: ({ hostName }) => hostName === name,
    })
    this.#line = new ProposalLine(clock, calls.maxPendingCalls)
    this.#pendingBytes = new PendingBytes(calls.maxWaitingBytes, () => !this.#current.isDown)
    this.#session = calls.exactlyOnce ? this.#openSession() : null
  }

  get hasCallsInFlight(): boolean {
    return this.#current.hasCallsInFlight || this.#stale.hasCallsInFlight || this.#service?.hasCallsInFlight === true
  }

  /** How many bytes of commands may wait while no member serves. */
  get maxWaitingBytes(): number {
    return this.#pendingBytes.maxBytes
  }

  /** Returns the dispatcher for `service` requests. It sends them to a member whose service has answered `probe`. */
  service(probe: Uint8Array): Dispatcher {
    return (this.#service ??= this.#toLeader({ type: 'service', payload: probe }))
  }

  /** Returns why a command of this size cannot wait now, or null. */
  refusal(bytes: number): BalsaError | null {
    return this.#pendingBytes.refusal(bytes)
  }

  /** The caller must leave `command` unchanged. */
  propose(command: Uint8Array, options: CommandOptions): Promise<Proposed<unknown>> {
    const proposed = this.#line.run(
      options,
      (limited) => this.#session?.propose(command, limited) ?? this.#proposeWithoutSession(command, limited),
    )
    return this.#pendingBytes.during(command.length, proposed)
  }

  async read(query: Uint8Array, { consistency = 'linearizable', maxStaleMs, ...limit }: ReadOptions): Promise<unknown> {
    const { values } = this.#ports.calls
    const reading =
      consistency === 'stale'
        ? this.#readStale(query, maxStaleMs, limit)
        : this.#send(this.#current, { type: consistency, payload: query }, limit)
    const { type, value } = await reading
    if (type === 'thrown') throw errorOf(value, values)
    return values.decode(value)
  }

  /** Resolves when a member has caught up with a leader, and has applied `index`. */
  async untilApplied(index: number, limit: CallOptions): Promise<void> {
    const request: Request = { type: 'caughtUp', payload: NO_BYTES, index }
    do await this.#send(this.#current, request, limit)
    while (this.exchange.appliedIndex < index)
  }

  /** Returns the members whose state machines catch up with a leader in this time. */
  servingMembers(timeoutMs: number): Promise<MemberId[]> {
    return this.#current.survey({ type: 'caughtUp', payload: NO_BYTES }, timeoutMs, ({ type }) => type !== 'failed')
  }

  /** Returns the members whose hosts say that they have failed. One that is slow to open or to respond is not among them. */
  failedMembers(): Promise<MemberId[]> {
    const hasFailed = (outcome: Outcome): boolean => outcome.type === 'failed' && outcome.error.code === 'STOPPED'
    return this.#current.survey({ type: 'ping', payload: NO_BYTES }, 0, hasFailed)
  }

  /** Refuses the calls that have not been sent, and all later ones. Those in flight end by themselves, or with `exchange.close`. */
  close(refusal: BalsaError): void {
    this.isClosed = true
    this.#current.close(refusal)
    this.#stale.close(refusal)
    this.#service?.close(refusal)
  }

  readonly #members = (): HostedMember[] => this.group.votes.flat()

  #toLeader(probe: Request): Dispatcher {
    return new Dispatcher(this.#ports, this.#guards, this.exchange, {
      members: this.#members,
      probe: () => probe,
      patienceMs: Math.ceil(PATIENCE * this.#ports.heartbeatIntervalMs),
      isPreferred: (_, leads) => leads,
    })
  }

  /** Repeats an attempt while its member cannot serve it. */
  #send(dispatcher: Dispatcher, request: Request, limit: CallOptions): Promise<Served> {
    return retryCall(this.#ports.clock, limit, (limited) => dispatcher.attempt(request, limited))
  }

  /** Never shows less than an earlier call on this host has. If the member's state is too old, a linearizable read gives a newer one. */
  async #readStale(payload: Uint8Array, maxStaleMs: number | undefined, limit: CallOptions): Promise<Served> {
    try {
      return await this.#send(this.#stale, { type: 'stale', payload, index: this.exchange.appliedIndex, maxStaleMs }, limit)
    } catch (error) {
      if (!(error instanceof BalsaError) || error.code !== 'TOO_STALE') throw error
      return this.#send(this.#current, { type: 'linearizable', payload }, limit)
    }
  }

  #openSession(): SessionProposer<unknown> {
    const { clock, random, calls } = this.#ports
    const propose = (payload: Uint8Array, options: CommandOptions): Promise<Proposed<SessionOutcome<unknown>>> =>
      this.#current.attempt({ type: 'proposeOnce', payload, machineVersion: options.machineVersion }, limitOf(options)).then((served) => ({
        index: asIndex(this.exchange.appliedIndex),
        term: asTerm(served.term),
        result: served.type === 'forgotten' ? 'forgotten' : this.#applied(served),
      }))
    return new SessionProposer({
      clock,
      random,
      tag: EXACTLY_ONCE_TAG,
      maxPending: calls.maxPendingCalls,
      // An attempt itself waits for a leader.
      leader: { retry: (options, attempt, shouldRetry) => retryCall(clock, options, attempt, shouldRetry) },
      propose,
    })
  }

  /** Without a session, only a command that was refused is sent again. */
  async #proposeWithoutSession(payload: Uint8Array, options: CommandOptions): Promise<Proposed<unknown>> {
    const request: Request = { type: 'propose', payload, machineVersion: options.machineVersion }
    const served = await this.#send(this.#current, request, limitOf(options))
    return requireResult(this.#applied(served))
  }

  #applied({ type, index, term, value }: Served): Applied<unknown> {
    const place = { index: asIndex(index), term: asTerm(term) }
    try {
      return type === 'done' ? { ...place, result: this.#ports.calls.results.decode(value) } : place
    } catch {
      // The command was applied, so the caller must get no refusal.
      return place
    }
  }
}
