import { BalsaError, type ErrorCode, invariant, NumberMap } from '@balsa/util/internal'
import type { Proposal, ProposalOutcome } from '../../core/effects.js'
import { diskFullRefusal } from '../../space/disk-space.js'
import type { LogIndex, MemberId, Term } from '../../base/types.js'
import { EntryType, formatId, ZERO_INDEX, ZERO_TERM } from '../../base/types.js'
import type { CallGuards, CallOptions, Cancellable, CancelReason, Guard } from './calls.js'
import { cancelled, cancelledUnknown, isBytes, stopped } from './calls.js'

/** The position of an applied command in the log, and the state machine's result. */
export interface Proposed<Result> {
  /** The command's log index. */
  readonly index: LogIndex
  /** The term of its log entry. */
  readonly term: Term
  /** What the state machine returned. */
  readonly result: Result
}

/** The result of `start`: the position that the command will have if it is committed. */
export interface Started {
  /** The command's log index, or 0 if this member is not the leader. */
  readonly index: LogIndex
  /** This member's current term. */
  readonly term: Term
  /** False if this member is not the leader, and appended nothing. */
  readonly isLeader: boolean
}

/** An internal option of `propose`: see `Proposal.awaitedBy`. */
export const AWAITED_BY: unique symbol = Symbol('awaitedBy')

export interface ProposalLimits {
  /** The size of the largest command. */
  readonly maxCommandBytes: number
  /** The most commands that may wait for their result. */
  readonly maxPendingProposals: number
}

/** A command that another member forwarded to this one. */
interface Forwarded {
  readonly origin: MemberId
  /** The only term in which the command may be appended. The origin relies on this to prove that a command was never appended. */
  readonly term: Term
  /** Called once, with the command's log index or with the reason why it was not appended. */
  readonly decided: (outcome: LogIndex | BalsaError) => void
}

/** queued -> submitted (to the core) -> accepted (has an index) -> done. */
type Stage = 'queued' | 'submitted' | 'accepted' | 'done'

class PendingProposal<Result> implements Proposal, Cancellable {
  ref = 0
  readonly type = EntryType.command
  readonly payload: Uint8Array
  stage: Stage = 'queued'
  index: LogIndex = ZERO_INDEX
  term: Term = ZERO_TERM
  guard: Guard | null = null
  forwarded: Forwarded | null = null
  origin: MemberId | null = null
  awaitedBy: Proposal['awaitedBy']
  readonly #table: ProposalTable<Result>
  readonly resolve: (proposed: Proposed<Result>) => void
  readonly reject: (error: unknown) => void
  /** Set by `start`, whose caller waits only for the index. */
  readonly started: ((started: Started) => void) | null

  constructor(
    table: ProposalTable<Result>,
    payload: Uint8Array,
    resolve: (proposed: Proposed<Result>) => void,
    reject: (error: unknown) => void,
    started: ((started: Started) => void) | null,
  ) {
    this.#table = table
    this.payload = payload
    this.resolve = resolve
    this.reject = reject
    this.started = started
  }

  cancel(reason: CancelReason, cause: unknown): void {
    this.#table.cancel(this, reason, cause)
  }
}

const ignore = (): void => undefined

/**
 * Commands that wait for their result. Index and term together identify an accepted command: if an entry of another term is applied at its
 * index, the command will never be applied.
 */
export class ProposalTable<Result> {
  readonly #limits: ProposalLimits
  readonly #guards: CallGuards
  /** Returns the number of commands that this member has forwarded. They count toward `maxPendingProposals` too. */
  readonly #outbound: () => number
  #queue: PendingProposal<Result>[] = []
  #queued = 0
  /** Submitted to the core, which has not accepted or refused them yet. Their refs are consecutive from `#submittedBase`. */
  #submitted: PendingProposal<Result>[] = []
  #submittedBase = 0
  #unanswered = 0
  #nextRef = 1
  readonly #accepted = new NumberMap<PendingProposal<Result>>()
  /** The arguments of `addFirst`, if the core has refused that command. */
  #refusedFirst: { readonly term: Term; readonly commandOf: () => Uint8Array | null } | null = null

  constructor(limits: ProposalLimits, guards: CallGuards, outbound = () => 0) {
    this.#outbound = outbound
    this.#limits = limits
    this.#guards = guards
  }

  get pending(): number {
    return this.#queued + this.#unanswered + this.#accepted.size
  }

  /** The number of proposals that the core has not seen yet. */
  get queued(): number {
    return this.#queued
  }

  get hasQueued(): boolean {
    return this.#queue.length > 0
  }

  /** Whether any pending command has an index. If not, the apply loop skips the lookups. */
  get hasAccepted(): boolean {
    return this.#accepted.size > 0
  }

  add(payload: Uint8Array, options: CallOptions): Promise<Proposed<Result>> {
    const refusal = this.refusal(payload, options)
    if (refusal !== null) return Promise.reject(refusal)
    return new Promise((resolve, reject) => {
      this.#enqueue(new PendingProposal<Result>(this, payload, resolve, reject, null), options)
    })
  }

  /** Resolves when the core has appended the command, or has refused it because this member is not the leader. */
  addStart(payload: Uint8Array): Promise<Started> {
    const refusal = this.refusal(payload, null)
    if (refusal !== null) return Promise.reject(refusal)
    return new Promise((resolve, reject) => {
      this.#enqueue(new PendingProposal<Result>(this, payload, ignore, reject, resolve), {})
    })
  }

  /** Queues another member's command. The caller has checked `refusal`. */
  addForwarded(payload: Uint8Array, forwarded: Forwarded): void {
    const proposal = new PendingProposal<Result>(this, payload, ignore, ignore, null)
    proposal.forwarded = forwarded
    proposal.origin = forwarded.origin
    this.#queue.push(proposal)
    this.#queued++
  }

  /** Queues a leader's first command ahead of all others, with no caller. */
  addFirst(term: Term, commandOf: () => Uint8Array | null): void {
    this.#refusedFirst = null
    const payload = commandOf()
    if (payload === null) return
    const onRejected = (): void => {
      if (proposal.index === ZERO_INDEX) this.#refusedFirst = { term, commandOf }
    }
    const proposal = new PendingProposal<Result>(this, payload, ignore, onRejected, null)
    this.#queue.unshift(proposal)
    this.#queued++
  }

  /** Queues the first command of `term` again if it was refused, as during a handover that then failed. Must precede every `take`. */
  repeatFirst(term: Term): void {
    if (this.#refusedFirst?.term === term) this.addFirst(term, this.#refusedFirst.commandOf)
  }

  /** Refuses queued commands that were forwarded for another term. Must precede every `take`. */
  refuseOtherTerms(term: Term): void {
    for (const proposal of this.#queue) {
      if (proposal.forwarded === null || proposal.forwarded.term === term || proposal.stage !== 'queued') continue
      this.#reject(
        proposal,
        new BalsaError('NO_LEADER', 'the leader changed before the command was appended', { hint: 'It is safe to retry.' }),
      )
    }
  }

  /** Returns the reason to refuse a command now, or null if it can be queued. */
  refusal(payload: Uint8Array, options: CallOptions | null): BalsaError | null {
    const { maxCommandBytes, maxPendingProposals } = this.#limits
    if (!isBytes(payload)) {
      return new BalsaError('INVALID', 'a command must be a Uint8Array', { hint: 'Encode strings first: new TextEncoder().encode(text).' })
    }
    if (payload.length > maxCommandBytes) {
      return new BalsaError('TOO_LARGE', `a command of ${payload.length} bytes exceeds the limit of ${maxCommandBytes}`)
    }
    if (this.pending + this.#outbound() >= maxPendingProposals) return overloaded(`${maxPendingProposals} commands are pending`)
    return options === null ? null : this.#guards.refusal(options)
  }

  #enqueue(proposal: PendingProposal<Result>, options: CallOptions & { readonly [AWAITED_BY]?: readonly MemberId[] }): void {
    proposal.awaitedBy = options[AWAITED_BY]
    proposal.guard = this.#guards.guard(proposal, options)
    this.#queue.push(proposal)
    this.#queued++
  }

  /** Removes and returns all queued proposals, for one `propose` input to the core. */
  take(): readonly Proposal[] {
    const batch = this.#queue.length === this.#queued ? this.#queue : this.#queue.filter((proposal) => proposal.stage === 'queued')
    this.#queue = []
    this.#queued = 0
    if (this.#unanswered === 0) {
      this.#submitted = batch
      this.#submittedBase = this.#nextRef
    } else {
      for (const proposal of batch) this.#submitted.push(proposal)
    }
    for (const proposal of batch) {
      proposal.ref = this.#nextRef++
      proposal.stage = 'submitted'
    }
    this.#unanswered += batch.length
    return batch
  }

  /** Handles the core's decisions. `describe` is called only for refusals. */
  outcomes(outcomes: readonly ProposalOutcome[], term: Term, describe: DescribeMember): void {
    for (const outcome of outcomes) {
      const proposal = this.#submitted[outcome.ref - this.#submittedBase]
      invariant(proposal !== undefined, 'the core reports outcomes only for submitted proposals', { ref: outcome.ref })
      this.#unanswered--
      if (proposal.stage === 'done') continue
      invariant(proposal.stage === 'submitted', 'a proposal has one outcome', { ref: outcome.ref, stage: proposal.stage })
      if ('refused' in outcome) this.#refuse(proposal, outcome.refused, outcome.leaderId, term, describe)
      else this.#accept(proposal, outcome.index, outcome.term)
    }
    if (this.#unanswered === 0) this.#submitted = []
  }

  #accept(proposal: PendingProposal<Result>, index: LogIndex, term: Term): void {
    if (proposal.started !== null) {
      this.#finish(proposal)
      proposal.started({ index, term, isLeader: true })
      return
    }
    const before = this.#accepted.get(index)
    // The index is being reused, so the entry that this member appended there in an earlier term was truncated.
    if (before !== undefined) this.#reject(before, superseded(index))
    proposal.stage = 'accepted'
    proposal.index = index
    proposal.term = term
    this.#accepted.set(index, proposal)
    proposal.forwarded?.decided(index)
  }

  #refuse(proposal: PendingProposal<Result>, code: ErrorCode, leaderId: MemberId | null, term: Term, describe: DescribeMember): void {
    if (proposal.started !== null && (code === 'NOT_LEADER' || code === 'NO_LEADER')) {
      this.#finish(proposal)
      proposal.started({ index: ZERO_INDEX, term, isLeader: false })
      return
    }
    this.#reject(proposal, refusalError(code, leaderId, describe))
  }

  /** Settles the proposal at `index` after that entry is applied. `result` is undefined if the entry is not a command. */
  settle(index: LogIndex, term: Term, result: Result): void {
    const proposal = this.#accepted.get(index)
    if (proposal === undefined) return
    if (proposal.term === term) {
      this.#accepted.delete(index)
      this.#finish(proposal)
      proposal.resolve({ index, term, result })
    } else {
      this.#reject(proposal, superseded(index))
    }
  }

  /**
   * Rejects the uncommitted proposals of past terms. `leaderTerm` is the term that this member leads now, or null. Proposals at or below
   * the commit index stay, because the apply loop will give them a definite outcome.
   */
  leadershipEnded(leaderTerm: Term | null, commitIndex: LogIndex): void {
    let error: BalsaError | null = null
    for (const proposal of this.#accepted.values()) {
      if (proposal.index <= commitIndex || proposal.term === leaderTerm) continue
      error ??= new BalsaError(
        'LEADERSHIP_LOST',
        'this member lost its leadership before the command was committed: it may still be applied',
        {
          hint: 'It may be applied even after a read. Retry only with a session, or if applying it twice does no harm.',
        },
      )
      this.#reject(proposal, error)
    }
  }

  /** Rejects the proposals up to `index` with an unknown outcome, because a snapshot does not show which commands it includes. */
  replacedBySnapshot(index: LogIndex): void {
    for (const proposal of this.#accepted.values()) {
      if (proposal.index > index) continue
      this.#reject(proposal, new BalsaError('OUTCOME_UNKNOWN', `a snapshot replaced the log up to ${index}: the command may be part of it`))
    }
  }

  cancel(proposal: PendingProposal<Result>, reason: CancelReason, cause: unknown): void {
    if (proposal.stage === 'done') return
    this.#reject(proposal, proposal.stage === 'queued' ? cancelled(reason, cause) : cancelledUnknown(reason, cause))
  }

  /** Called when the replica stops. Queued commands are refused. Submitted ones may still be committed by other members. */
  stop(cause?: unknown): void {
    const refused = stopped(cause)
    const unknown = new BalsaError(
      'OUTCOME_UNKNOWN',
      'this replica stopped while the command was being replicated: it may still be applied',
      {
        ...(cause === undefined ? {} : { cause }),
      },
    )
    for (const proposal of this.#queue) if (proposal.stage === 'queued') this.#reject(proposal, refused)
    for (const proposal of this.#submitted) if (proposal.stage === 'submitted') this.#reject(proposal, unknown)
    for (const proposal of this.#accepted.values()) this.#reject(proposal, unknown)
    this.#queue = []
    this.#submitted = []
    this.#unanswered = 0
  }

  #reject(proposal: PendingProposal<Result>, error: BalsaError): void {
    if (proposal.stage === 'queued') this.#queued--
    if (proposal.stage === 'accepted') this.#accepted.delete(proposal.index)
    else proposal.forwarded?.decided(error)
    this.#finish(proposal)
    proposal.reject(error)
  }

  #finish(proposal: PendingProposal<Result>): void {
    proposal.stage = 'done'
    proposal.guard?.release()
    proposal.guard = null
  }
}

const superseded = (index: LogIndex): BalsaError =>
  new BalsaError('SUPERSEDED', `another leader's entry was committed at index ${index}: the command will never be applied`)

export const overloaded = (why: string): BalsaError =>
  new BalsaError('OVERLOADED', `the member is overloaded: ${why}`, { hint: 'Retry with backoff.' })

/** Looks up a member's name and address, for NOT_LEADER errors. For null, explains why there is no leader. */
export type DescribeMember = (id: MemberId | null) => {
  readonly name?: string
  readonly address?: string
  readonly noLeaderReason?: string
}

/** Turns a refusal of the core into an error that names the leader, if one is known. */
export function refusalError(code: ErrorCode, leaderId: MemberId | null, describe: DescribeMember): BalsaError {
  switch (code) {
    case 'NOT_LEADER':
    case 'NO_LEADER': {
      const { name = '', address = '', noLeaderReason } = describe(leaderId)
      if (noLeaderReason !== undefined) return new BalsaError('NO_LEADER', `no leader is known: ${noLeaderReason}`)
      if (leaderId === null)
        return new BalsaError('NO_LEADER', 'no leader is known', { hint: 'An election may be in progress. Retry shortly.' })
      return new BalsaError('NOT_LEADER', `this member is not the leader: ${name || formatId(leaderId)}${address && ` at ${address}`} is`, {
        leaderId,
        leaderName: name || undefined,
        leaderAddress: address || undefined,
        hint: 'Send the request to the leader.',
      })
    }
    case 'OVERLOADED':
      return overloaded('too many uncommitted bytes or pending reads')
    case 'TRANSFER_IN_PROGRESS':
      return new BalsaError(code, 'leadership is being transferred', { hint: 'Try again soon.' })
    case 'NO_SPACE':
      return diskFullRefusal()
    case 'TRANSFER_FAILED':
      return new BalsaError(code, 'leadership transfer failed: the target did not take over in time')
    default:
      return new BalsaError(code, `refused by consensus: ${code}`)
  }
}
