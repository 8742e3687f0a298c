/** Runs the calls that hosts send to this host's members. It ignores duplicates, and the caller decides what to retry. */
import { BalsaError, messageOf } from '@balsa/util/internal'
import type { MemberId } from '../../base/types.js'
import { tryDecode } from '../../repair/messages.js'
import { RECOVERY } from '../../replica/apply/recovery.js'
import { RELAY } from '../../replica/calls/commands.js'
import { DuplicateFilter } from '../../replica/peers/duplicate-filter.js'
import { MAX_CALL_BYTES } from '../../replica/peers/peer-calls.js'
import type { ReadOptions } from '../../replica/reads/read-options.js'
import type { Replica } from '../../replica/replica.js'
import type { SessionOutcome } from '../../replica/sessions/session-table.js'
import { type Parcel, ParcelKind } from '../link-messages.js'
import {
  decodeRequests,
  encodeResponses,
  NO_BYTES,
  type Outcome,
  type Request,
  type Response,
  type SentRequest,
  type Served,
} from './call-messages.js'
import type { CallPorts, GroupService } from './call-ports.js'
import { Gathering } from './gathering.js'
import { describeThrown } from './thrown.js'

const NOT_RUNNING = { leads: false, appliedIndex: 0 }

const served = (type: Served['type'], value: Uint8Array = NO_BYTES): Served => ({ type, index: 0, term: 0, value })

const failed = (cause: unknown): Outcome => ({
  type: 'failed',
  error: cause instanceof BalsaError ? cause : new BalsaError('OUTCOME_UNKNOWN', `the call failed at its member: ${messageOf(cause)}`),
})

function requireFit(value: Uint8Array): Uint8Array {
  if (value.length <= MAX_CALL_BYTES) return value
  throw new BalsaError('TOO_LARGE', `an answer of ${value.length} bytes exceeds the limit of ${MAX_CALL_BYTES}`)
}

/** Reaching the time limit is no fault of the member. The caller sees the applied index in the response, and asks again. */
function ignoreDeadline(error: unknown): void {
  if (!(error instanceof BalsaError) || error.code !== 'DEADLINE') throw error
}

/** The groups share a link in turn, so the messages of a busy one can be overtaken by any number of others. */
const newFilter = (): DuplicateFilter => new DuplicateFilter({ late: 'accept' })

export class CallServer {
  readonly #ports: CallPorts
  /** By host. The second copy of a command could be refused after the first has taken effect, or be applied again without a session. */
  readonly #filters = new Map<MemberId, DuplicateFilter>()

  constructor(ports: CallPorts) {
    this.#ports = ports
  }

  receive(host: MemberId, { to: member, from: caller, message }: Parcel): void {
    const decoded = tryDecode(decodeRequests, message)
    if (decoded === null || !this.#filters.getOrInsertComputed(host, newFilter).isFirstCopy(decoded)) return
    const { clock, link } = this.#ports
    const replica = this.#ports.memberWith(member)
    const responses = new Gathering<Response>(clock, (items) => {
      const state =
        replica instanceof BalsaError ? NOT_RUNNING : { leads: replica.role === 'leader', appliedIndex: replica.status().appliedIndex }
      // Under the member's id, large answers would share a queue with its log entries.
      link.send(host, 'append', { to: caller, from: caller, kind: ParcelKind.responses, message: encodeResponses(state, items) })
      link.flush()
    })
    const nowMs = clock.now()
    for (const { ref, timeoutMs, request } of decoded.requests) {
      const respond = (outcome: Outcome): void => responses.add({ ref, outcome }, outcome.type === 'failed' ? 0 : outcome.value.length)
      if (replica instanceof BalsaError) respond(failed(replica))
      else this.#run(replica, request, { untilMs: nowMs + timeoutMs }).then(respond, (error: unknown) => respond(failed(error)))
    }
  }

  /** Runs a request of this host for one of its own members, without a message. It responds later, never during the call. */
  serveOwn(member: MemberId, { request, timeoutMs }: SentRequest, respond: (outcome: Outcome, leads: boolean) => void): void {
    const replica = this.#ports.memberWith(member)
    if (replica instanceof BalsaError) return this.#ports.clock.defer(() => respond(failed(replica), false))
    this.#run(replica, request, { untilMs: this.#ports.clock.now() + timeoutMs }).then(
      (outcome) => respond(outcome, replica.role === 'leader'),
      (error: unknown) => respond(failed(error), false),
    )
  }

  async #run(replica: Replica, request: Request, limit: { readonly untilMs: number }): Promise<Served> {
    const { type, payload, index = 0, maxStaleMs, machineVersion } = request
    switch (type) {
      case 'propose':
      case 'proposeOnce':
        return this.#applied(await replica[RELAY]({ bytes: payload, hasSession: type === 'proposeOnce', machineVersion }, limit))
      case 'linearizable':
      case 'lease':
        return this.#read(replica, payload, { ...limit, consistency: type })
      case 'stale':
        await replica.waitFor({ index }, limit)
        return this.#read(replica, payload, { ...limit, consistency: type, ...(maxStaleMs !== undefined && { maxStaleMs }) })
      case 'caughtUp':
        await replica.waitFor('caught-up', limit)
        await replica.waitFor({ index }, limit).catch(ignoreDeadline)
        return served('done')
      case 'readable':
        await replica[RECOVERY].wait(limit)
        await replica.waitFor({ index }, limit)
        return served('done')
      case 'service':
        return served('done', requireFit(await this.#serviceOf(replica).serve(payload, limit)))
      case 'ping':
        return served('done')
    }
  }

  #serviceOf({ id }: Replica): GroupService {
    const service = this.#ports.serviceOf(id)
    if (service === undefined) throw new BalsaError('UNSUPPORTED', `${this.#ports.name} runs a stateMachine, and no commands`)
    return service
  }

  #applied(outcome: SessionOutcome<unknown>): Served {
    if (outcome === 'forgotten') return served('forgotten')
    const { index, term } = outcome
    try {
      if ('result' in outcome) return { type: 'done', index, term, value: requireFit(this.#ports.calls.results.encode(outcome.result)) }
    } catch {
      // The command was applied, so the caller must get no refusal.
    }
    return { type: 'resultLost', index, term, value: NO_BYTES }
  }

  async #read(replica: Replica, query: Uint8Array, options: ReadOptions): Promise<Served> {
    const { values } = this.#ports.calls
    try {
      return served('done', requireFit(values.encode(await replica.read(values.decode(query), options))))
    } catch (error) {
      if (error instanceof BalsaError) throw error
      return served('thrown', describeThrown(error, values))
    }
  }
}
