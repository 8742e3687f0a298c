/** One host's commands and reads for one group. The session is the host's, so a retry at another member takes effect once. */
import { asIndex, asTerm, BalsaError, type CallOptions, type Clock, type Proposed, type Random } from '@balsa/raft'
import {
  type GroupRoute,
  PendingBytes,
  ProposalLine,
  REPLICATE_TAG as TAG,
  retryCall,
  type SessionOutcome,
  SessionProposer,
} from '@balsa/raft/internal'
import { MAX_IN_FLIGHT, MAX_PENDING } from '../instance.js'
import type { GroupAnswer } from '../query-streams.js'
import type { CommandResult } from '../results.js'
import { decodeResponse, encodeRequest, type TenantRequest, type TenantResponse } from './messages.js'

export interface RoutePorts {
  readonly clock: Clock
  readonly random: Random
  /** The encoded `ProgramId` of this host. */
  readonly programId: Uint8Array
}

export interface Limit extends CallOptions {
  readonly untilMs: number
}

/** The options of one call's attempts, which share `history`. */
interface Attempt extends Limit {
  readonly history: { wasLost: boolean }
}

const resultOf = ({ type, value }: Required<TenantResponse>): CommandResult => ({ ok: type === 'returned', value })

export class TenantRoute {
  readonly #ports: RoutePorts
  readonly #group: number
  readonly #dispatcher: ReturnType<GroupRoute['service']>
  readonly #proposer: SessionProposer<CommandResult>
  readonly #line: ProposalLine
  readonly #pendingBytes: PendingBytes

  constructor(ports: RoutePorts, route: GroupRoute) {
    const { clock, random, programId } = ports
    this.#ports = ports
    this.#group = route.group.id
    this.#dispatcher = route.service(encodeRequest(programId, { type: 'probe' }))
    this.#line = new ProposalLine(clock, MAX_PENDING, MAX_IN_FLIGHT)
    this.#pendingBytes = new PendingBytes(route.maxWaitingBytes, () => !this.#dispatcher.isDown)
    this.#proposer = new SessionProposer({
      clock,
      random,
      tag: TAG,
      maxPending: MAX_PENDING,
      isOrdered: true,
      // An attempt itself waits for a member that serves.
      leader: { retry: (options, attempt, shouldRetry) => retryCall(clock, options, attempt, shouldRetry) },
      propose: (command, options) => this.#attempt(command, options as Attempt),
    })
  }

  async call(entry: Uint8Array, limit: Limit): Promise<CommandResult> {
    const refusal = this.#pendingBytes.refusal(entry.length)
    if (refusal !== null) throw refusal
    const options: Attempt = { ...limit, history: { wasLost: false } }
    this.#pendingBytes.add(entry.length)
    try {
      return (await this.#line.run(options, (limited) => this.#proposer.propose(entry, limited))).result
    } finally {
      this.#pendingBytes.remove(entry.length)
    }
  }

  /** Returns null if a `watch` has seen no change. */
  async read(request: TenantRequest, limit: Limit): Promise<GroupAnswer | null> {
    const payload = encodeRequest(this.#ports.programId, request)
    const sent = { type: 'service', effect: request.type === 'watch' ? 'wait' : 'read', payload } as const
    const { value } = await retryCall(this.#ports.clock, limit, (limited) => this.#dispatcher.attempt(sent, limited))
    const response = decodeResponse(value)
    return response.type === 'empty' ? null : { result: resultOf(response), version: response.position, group: this.#group }
  }

  async #attempt(command: Uint8Array, { history, ...limit }: Attempt): Promise<Proposed<SessionOutcome<CommandResult>>> {
    const payload = encodeRequest(this.#ports.programId, { type: history.wasLost ? 'lostCall' : 'call', payload: command })
    try {
      const response = decodeResponse((await this.#dispatcher.attempt({ type: 'service', effect: 'command', payload }, limit)).value)
      const place = { index: asIndex(response.position), term: asTerm(0) }
      if (response.type === 'forgotten') return { ...place, result: 'forgotten' }
      return { ...place, result: response.type === 'empty' ? place : { ...place, result: resultOf(response) } }
    } catch (error) {
      history.wasLost ||= error instanceof BalsaError && error.family === 'unknown'
      throw error
    }
  }
}
