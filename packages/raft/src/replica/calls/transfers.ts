import { BalsaError } from '@balsa/util/internal'
import type { TransferOutcome } from '../../core/effects.js'
import type { MemberId } from '../../base/types.js'
import { CallTable } from './call-table.js'
import type { CallGuards, CallOptions } from './calls.js'
import { stopped } from './calls.js'
import { type DescribeMember, refusalError } from './proposals.js'

/** The error for a target that cannot lead, or for a transfer without a target when no follower qualifies. */
const invalidTarget = (): BalsaError =>
  new BalsaError('INVALID', 'cannot transfer leadership: the target must be a reachable voter that is not a witness', {
    hint: 'balsactl member list, or `status().configuration`, shows who votes.',
  })

/** Leadership transfers whose callers wait for the outcome. */
export class TransferTable {
  readonly #calls: CallTable<MemberId>

  constructor(guards: CallGuards) {
    this.#calls = new CallTable(guards, 'leadership may still be transferred')
  }

  /** `begin` passes the transfer to the core with its reference number. */
  add(options: CallOptions, begin: (ref: number) => void): Promise<MemberId> {
    return this.#calls.add(options, begin)
  }

  outcomes(outcomes: readonly TransferOutcome[], leaderId: MemberId | null, describe: DescribeMember): void {
    for (const outcome of outcomes) {
      if ('refused' in outcome)
        this.#calls.fail(outcome.ref, outcome.refused === 'INVALID' ? invalidTarget() : refusalError(outcome.refused, leaderId, describe))
      else this.#calls.resolve(outcome.ref, outcome.target)
    }
  }

  stop(cause?: unknown): void {
    this.#calls.failAll(stopped(cause))
  }
}
