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
  wasUnanswered,
} from '@balsa/raft/internal'
import { MAX_IN_FLIGHT, MAX_PENDING } from '../instance.js'
import type { GroupAnswer, LastAnswer } from '../query-streams.js'
import type { CommandResult } from '../results.js'
import type { Precaution } from '../suspects.js'
import { decodeResponse, encodeRequest, type TenantResponse } from './messages.js'

export interface RoutePorts {
  readonly clock: Clock
  readonly random: Random
  /** The encoded `ProgramId` of this host. */
  readonly programId: Uint8Array
}

export interface Limit extends CallOptions {
  readonly untilMs: number
}

/** What became of a request's earlier attempts. */
class History {
  precaution: Precaution | undefined
  #unanswered = 0

  /** A time limit protects the next host from a loop, but not from a lack of memory. So a command does not run a third time. */
  readonly record = (error: unknown): never => {
    if (wasUnanswered(error)) this.precaution = ++this.#unanswered > 1 ? 'lookup' : 'limit'
    else if (error instanceof BalsaError && error.family === 'unknown') this.precaution ??= 'limit'
    throw error
  }
}

/** The options of one call's attempts. */
interface Attempt extends Limit {
  readonly history: History
}

const resultOf = ({ type, value }: Required<TenantResponse>): CommandResult => ({ ok: type === 'returned', value })

function outcomeIn({ value }: { readonly value: Uint8Array }): Proposed<SessionOutcome<CommandResult>> {
  const response = decodeResponse(value)
  const [index, term] = [asIndex(response.position), asTerm(0)]
  if (response.type === 'forgotten') return { index, term, result: 'forgotten' }
  return { index, term, result: response.type === 'empty' ? { index, term } : { index, term, result: resultOf(response) } }
}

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
    const options: Attempt = { ...limit, history: new History() }
    this.#pendingBytes.add(entry.length)
    try {
      return (await this.#line.run(options, (limited) => this.#proposer.propose(entry, limited))).result
    } finally {
      this.#pendingBytes.remove(entry.length)
    }
  }

  /** With `last`, it waits for another value, and returns null if the member has seen none for a while. */
  async read(reading: Uint8Array, limit: Limit, last?: LastAnswer): Promise<GroupAnswer | null> {
    const history = new History()
    const seen = last && { digest: last.digest, version: last.group === this.#group ? last.version : -1 }
    const attempt = (limited: Limit): Promise<{ readonly value: Uint8Array }> => {
      const request = { payload: reading, precaution: history.precaution }
      const payload = encodeRequest(this.#ports.programId, seen ? { ...request, type: 'watch', seen } : { ...request, type: 'read' })
      return this.#dispatcher.attempt({ type: 'service', effect: seen ? 'wait' : 'read', payload }, limited).catch(history.record)
    }
    const { value } = await retryCall(this.#ports.clock, limit, attempt)
    const response = decodeResponse(value)
    return response.type === 'empty' ? null : { result: resultOf(response), version: response.position, group: this.#group }
  }

  #attempt(command: Uint8Array, { history, untilMs, signal }: Attempt): Promise<Proposed<SessionOutcome<CommandResult>>> {
    const payload = encodeRequest(this.#ports.programId, { type: 'call', precaution: history.precaution, payload: command })
    const limit = signal === undefined ? { untilMs } : { untilMs, signal }
    return this.#dispatcher.attempt({ type: 'service', effect: 'command', payload }, limit).then(outcomeIn, history.record)
  }
}
