/**
 * Serves the hosts' calls at one member of a tenant's group. It takes only those of a program that it may run (routing.ts), and then treats
 * them as its own. So a call runs its caller's code, although the calling host may have no member.
 */
import { decodeValue } from '@balsa/node/internal'
import { BalsaError } from '@balsa/raft'
import { type GroupService, MAX_CALL_BYTES, outcomeOf } from '@balsa/raft/internal'
import type { Instance } from '../instance.js'
import type { InstancePorts } from '../member-context.js'
import { LACKING_HINT, lackingMessage } from '../migrator.js'
import type { Answer } from '../queries.js'
import type { CommandResult } from '../results.js'
import type { ProgramId } from '../routing.js'
import type { Precaution } from '../suspects.js'
import { decodeRequest, encodeResponse, type TenantResponse } from './messages.js'

type Limit = { readonly untilMs: number }

const RESPONSE_HEADER_BYTES = 32
const DEPLOY_HINT = "During a deploy, a host reaches a tenant only through a member with the host's own version. Retry on another host."

const responseOf = ({ ok, value }: CommandResult, position: number): TenantResponse => ({
  type: ok ? 'returned' : 'threw',
  position,
  value,
})
const answered = (answer: Answer | null): TenantResponse =>
  answer === null ? { type: 'empty' } : responseOf(answer.result, answer.version)

export class TenantService implements GroupService {
  readonly instance: Instance
  /** The encoded `ProgramId` of this member. */
  readonly #program: Uint8Array
  readonly #onOutcome: InstancePorts['onOutcome']

  constructor(instance: Instance, program: Uint8Array, onOutcome?: InstancePorts['onOutcome']) {
    this.instance = instance
    this.#program = program
    this.#onOutcome = onOutcome
  }

  async serve(request: Uint8Array, limit: Limit): Promise<Uint8Array> {
    const { instance } = this
    const { program, type, precaution, payload, seen } = decodeRequest(request)
    const isLimited = precaution !== undefined
    this.#requireFit(program)
    switch (type) {
      case 'probe':
        await instance.catchUp(limit)
        this.#requireFit(program)
        return encodeResponse({ type: 'empty' })
      case 'call':
        return this.#call(payload, precaution, limit)
      case 'read':
        return encodeResponse(answered(await instance.queries.answer(payload, limit, isLimited)))
      case 'watch':
        return encodeResponse(answered(await instance.queries.nextAnswer(payload, seen, limit, isLimited)))
    }
  }

  #requireFit(program: Uint8Array): void {
    const { routing, migrator } = this.instance
    const [version, , refusesWhenOutdated] = routing.programId
    const { lacking } = migrator
    if (Buffer.compare(program, this.#program) !== 0 && !routing.accepts(decodeValue(program) as ProgramId))
      throw new BalsaError('UNSUPPORTED', `one has ${version} of the program`, { hint: DEPLOY_HINT })
    if (lacking !== undefined && refusesWhenOutdated) throw new BalsaError('UNSUPPORTED', lackingMessage(lacking), { hint: LACKING_HINT })
  }

  async #call(command: Uint8Array, precaution: Precaution | undefined, limit: Limit): Promise<Uint8Array> {
    if (!this.instance.isReady) throw new BalsaError('UNAVAILABLE', 'the member has not run its migrations yet')
    try {
      const { index, result: outcome } = await this.instance.dispatcher.propose(command, limit, { precaution })
      if (outcome === 'forgotten') return encodeResponse({ type: 'forgotten', position: index })
      this.#onOutcome?.('ok')
      const fits = 'result' in outcome && outcome.result.value.length + RESPONSE_HEADER_BYTES <= MAX_CALL_BYTES
      return encodeResponse(fits ? responseOf(outcome.result, index) : { type: 'empty', position: index })
    } catch (error) {
      this.#onOutcome?.(outcomeOf(error))
      throw error
    }
  }
}
