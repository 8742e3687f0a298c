import { BalsaError, type ErrorCode } from '@balsa/util/internal'
import type { ChangeOutcome } from '../../core/effects.js'
import type { MembershipChange } from '../../core/membership-change.js'
import { MemberNames } from '../../base/member-names.js'
import type { Configuration, LogIndex, Member } from '../../base/types.js'
import { CallTable } from './call-table.js'
import type { CallGuards, CallOptions } from './calls.js'
import { type DescribeMember, refusalError } from './proposals.js'

/** A committed change of membership. */
export interface MembershipChanged {
  /** The log index of the resulting configuration. */
  readonly index: LogIndex
  /** The resulting configuration. */
  readonly configuration: Configuration
}

const MAY_STILL = 'the change may still be made'

/** Hints for refusals whose message does not say what to do. */
const HINTS: { readonly [Code in ErrorCode]?: string } = {
  UNAVAILABLE: 'Wait a moment, then try again.',
  MEMBERSHIP_PENDING: 'Wait for the pending change, then check the configuration before retrying.',
  QUORUM_AT_RISK: 'Repair or replace those members first, or force the change.',
  MEMBER_REMOVED: 'Give the member a new id, and an empty data directory.',
  LEADERSHIP_LOST: 'Look at the configuration on the new leader before trying again.',
}

const isText = (value: unknown): boolean => typeof value === 'string' && value.isWellFormed()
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

/** Validates a caller's changes, because an exception inside the core would stop the member. Null if they are well formed. */
export function malformedChanges(changes: readonly MembershipChange[]): BalsaError | null {
  if (Array.isArray(changes) && [...changes].every(isChange)) return null
  return new BalsaError('INVALID', 'changeMembership expects an array of membership changes', {
    hint: 'Each has a type and an id or a member; a member has an id, and address, clientAddress and name as well-formed text.',
  })
}

/** Membership changes whose callers wait for the commit. */
export class ChangeTable {
  readonly #calls: CallTable<MembershipChanged>

  constructor(guards: CallGuards) {
    this.#calls = new CallTable(guards, MAY_STILL)
  }

  /** `begin` passes the change to the core with its reference number. */
  add(options: CallOptions, begin: (ref: number) => void): Promise<MembershipChanged> {
    return this.#calls.add(options, begin)
  }

  outcomes(outcomes: readonly ChangeOutcome[], describe: DescribeMember, { members }: Configuration): void {
    for (const outcome of outcomes) {
      if ('refused' in outcome)
        this.#calls.fail(outcome.ref, errorOf({ ...outcome, reason: new MemberNames(members).inText(outcome.reason) }, describe))
      else this.#calls.resolve(outcome.ref, { index: outcome.index, configuration: outcome.configuration })
    }
  }

  /** Called when the replica stops. The outcome is unknown, because another leader may complete the change. */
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
