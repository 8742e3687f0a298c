import type { ChangeOutcome } from '../core/effects.js'
import type { MembershipChange } from '../core/membership-change.js'
import type { ErrorCode } from '../errors.js'
import { BalsaError } from '../errors.js'
import type { Configuration, LogIndex, Member } from '../types.js'
import { CallTable } from './call-table.js'
import type { CallGuards, CallOptions } from './calls.js'
import { type DescribeMember, refusalError } from './proposals.js'

/** A committed change of membership. */
export interface MembershipChanged {
  /** Where the resulting configuration stands in the log. */
  readonly index: LogIndex
  readonly configuration: Configuration
}

const MAY_STILL = 'the change may still be made'

/** What to do about a refusal, where that is not plain from its text. */
const HINTS: { readonly [Code in ErrorCode]?: string } = {
  UNAVAILABLE: 'Wait a moment, then try again.',
  MEMBERSHIP_PENDING: 'Wait for the pending change, then check the configuration before retrying.',
  QUORUM_AT_RISK: 'Repair or replace those members first, or force the change.',
  MEMBER_REMOVED: 'Give the member a new id, and an empty data directory.',
  LEADERSHIP_LOST: 'Look at the configuration on the new leader before trying again.',
}

const isText = (value: unknown): boolean => typeof value === 'string' && !/\p{Surrogate}/u.test(value)
const isMember = (member: Member | undefined): boolean =>
  typeof member?.id === 'number' && [member.address, member.clientAddress, member.name].every(isText)

function isChange(change: MembershipChange | undefined): boolean {
  switch (change?.type) {
    case 'add':
    case 'update':
      return isMember(change.member)
    case 'replace':
      return typeof change.id === 'number' && isMember(change.member)
    case 'promote':
    case 'demote':
    case 'remove':
      return typeof change.id === 'number'
    default:
      return false
  }
}

/** Null for what the core can look at. Whatever throws inside of the core stops the member, so a caller's slip must not get there. */
export function malformedChanges(changes: readonly MembershipChange[]): BalsaError | null {
  if (Array.isArray(changes) && [...changes].every(isChange)) return null
  return new BalsaError('INVALID', 'changeMembership expects an array of membership changes', {
    hint: 'Each has a type and an id or a member; a member has an id, and address, clientAddress and name as well-formed text.',
  })
}

/** Who waits for a change of membership to be committed. */
export class ChangeTable {
  readonly #calls: CallTable<MembershipChanged>

  constructor(guards: CallGuards) {
    this.#calls = new CallTable(guards, MAY_STILL)
  }

  /** `begin` hands the change to the core under the number that it is given. */
  add(options: CallOptions, begin: (ref: number) => void): Promise<MembershipChanged> {
    return this.#calls.add(options, begin)
  }

  outcomes(outcomes: readonly ChangeOutcome[], describe: DescribeMember): void {
    for (const outcome of outcomes) {
      if ('refused' in outcome) this.#calls.fail(outcome.ref, errorOf(outcome, describe))
      else this.#calls.resolve(outcome.ref, { index: outcome.index, configuration: outcome.configuration })
    }
  }

  /** The node stops. The core may have begun it, and others may finish it. */
  stop(cause?: unknown): void {
    const details = cause === undefined ? {} : { cause }
    this.#calls.failAll(new BalsaError('OUTCOME_UNKNOWN', `this replica stopped: ${MAY_STILL}`, details))
  }
}

function errorOf({ refused, reason, leaderId }: Extract<ChangeOutcome, { refused: ErrorCode }>, describe: DescribeMember): BalsaError {
  if (refused === 'NOT_LEADER' || refused === 'NO_LEADER') return refusalError(refused, leaderId, describe)
  const hint = HINTS[refused]
  return new BalsaError(refused, reason, hint === undefined ? {} : { hint })
}
