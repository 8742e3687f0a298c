import {
  type AlarmCommand,
  type AnswerOf,
  type AuthCommand,
  type CommandResult,
  encodeCommand,
  type KvAnswer,
  type KvQuery,
  type MemberStatus,
  type OpenSessionCommand,
  type RangeQuery,
  type RangeRequest,
  type ReadMode,
  type SessionCommand,
  type WatchHub,
  type Watches,
  type WriteCommand,
} from '@balsa/kv'
import { type AgedAnswer, BalsaError, type Clock, type ErrorFamily, type Proposed, type Replica } from '@balsa/raft'
import type { MemberLink } from './member-link.js'
import { overloaded, type WriteAdmission } from './write-admission.js'

export interface StoreCallOptions {
  /** Absolute, on the scale of the member's clock. */
  readonly untilMs: number
}

/** What clients may ask for; the rest is for members alone. */
export type ClientCommand = (WriteCommand | OpenSessionCommand | SessionCommand | AlarmCommand | AuthCommand) & {
  /** As the door has made sure; '' = this member itself. */
  readonly user?: string
}

export interface ReadOptions extends StoreCallOptions, ReadMode {
  /** During an election it waits for the next leader instead of refusing at once. */
  readonly patient?: boolean
}

/** What a member does for whatever protocol stands before it. All promises reject with BalsaError. */
export interface MemberStore {
  /** Below 2^53. */
  readonly clusterId: number
  readonly memberId: number
  /** As this member knows it now. */
  term(): number
  /** Of what this member has applied. */
  revision(): number
  /**
   * Refused: NO_LEADER, NOT_LEADER (leadership changed), OVERLOADED, DEADLINE, STOPPED; UNAVAILABLE for a stale read while a
   * snapshot replaces the state. A range whose revision cannot be read is an answer with a `refusal`, not an error. Values in answers
   * belong to the store. Says how old the state was, too; Infinity = unknown.
   */
  readWithAge<Q extends KvQuery>(query: Q, options: ReadOptions): Promise<AgedAnswer<AnswerOf<Q>>>
  /**
   * Every member takes writes: those that do not lead hand them to the leader. What the state machine refuses is an answer ({ type:
   * 'refused' }). Without a stamp it happens at most once, and after OUTCOME_UNKNOWN or LEADERSHIP_LOST (unknown) nobody knows whether it
   * did. Refused: TOO_LARGE, OVERLOADED, NO_LEADER, UNAVAILABLE, DEADLINE, STOPPED.
   */
  execute(command: ClientCommand, options: StoreCallOptions): Promise<CommandResult>
  readonly watches: Watches
  status(): MemberStatus
}

export interface ReplicaStoreOptions {
  readonly clusterId: number
  readonly memberId: number
  readonly replica: Pick<Replica<CommandResult, KvQuery, KvAnswer>, 'readWithAge' | 'waitFor'>
  readonly writes: Pick<WriteAdmission, 'propose' | 'isCheap'>
  readonly clock: Clock
  readonly leader: Pick<MemberLink, 'write'>
  readonly watches: WatchHub
  readonly term: () => number
  readonly revision: () => number
  /** Where clients reach the leader; empty when it is this member, or not known. */
  readonly leaderElsewhere: () => string
  readonly status: () => MemberStatus
  /** Told of every write that this member has proposed itself, and how it ended. */
  readonly onProposed?: (outcome: 'ok' | ErrorFamily, tookMs: number) => void
}

interface Write {
  readonly command: Uint8Array
  readonly parsed: ClientCommand
}

/** A range of at most so many entries, none of which has to be counted or sorted first, is read at once; others in slices. */
const SMALL_RANGE_ENTRIES = 128
/** Between two attempts to find a leader that takes a write, when no event tells when it is worth it. */
const PAUSE_MS = 20
/**
 * Writes about many keys wait at the leader, and keep their places on the one connection to it meanwhile. Half of those stay for others:
 * a renewal of a lease must not wait for a place behind them.
 */
const MOST_COSTLY_HANDED_ON = 2048

/** Refusals that end by themselves, soon. */
export const PASSING: ReadonlySet<string> = new Set(['NOT_LEADER', 'NO_LEADER', 'TRANSFER_IN_PROGRESS', 'UNAVAILABLE', 'SUPERSEDED'])

/** The store of one member over its replica. */
export class ReplicaStore implements MemberStore {
  readonly clusterId: number
  readonly memberId: number
  readonly watches: WatchHub
  readonly #options: ReplicaStoreOptions
  #costlyHandedOn = 0

  constructor(options: ReplicaStoreOptions) {
    this.#options = options
    this.clusterId = options.clusterId
    this.memberId = options.memberId
    this.watches = options.watches
  }

  term(): number {
    return this.#options.term()
  }

  revision(): number {
    return this.#options.revision()
  }

  status(): MemberStatus {
    return this.#options.status()
  }

  readWithAge<Q extends KvQuery>(query: Q, options: ReadOptions): Promise<AgedAnswer<AnswerOf<Q>>> {
    if (options.patient === undefined) return this.#read(query, options)
    const { patient, ...others } = options
    return patient ? this.#readPatiently(query, others) : this.#read(query, others)
  }

  async #readPatiently<Q extends KvQuery>(query: Q, options: ReadOptions): Promise<AgedAnswer<AnswerOf<Q>>> {
    for (;;) {
      try {
        return await this.#read(query, options)
      } catch (error) {
        if (!isElection(error)) throw error
        await this.#untilWorthwhile(error, options)
      }
    }
  }

  #read<Q extends KvQuery>(query: Q, options: ReadOptions): Promise<AgedAnswer<AnswerOf<Q>>> {
    const isPassing = query.type !== 'range' || isSmall(query.request)
    const answer = isPassing ? this.#options.replica.readWithAge(query, options) : this.#scan(query, options)
    return answer as Promise<AgedAnswer<AnswerOf<Q>>>
  }

  async #scan(query: RangeQuery, options: ReadOptions): Promise<AgedAnswer<KvAnswer>> {
    const { answer, ageMs } = await this.#options.replica.readWithAge({ ...query, type: 'scan' }, options)
    if (answer.type !== 'scan') throw unfitting(answer)
    return { answer: await answer.answer, ageMs }
  }

  execute(command: ClientCommand, options: StoreCallOptions): Promise<CommandResult> {
    try {
      return this.#attempt({ command: encodeCommand(command), parsed: command }, options)
    } catch (error) {
      return rejected(error)
    }
  }

  /**
   * One promise more than the replica's own when all goes well: thousands wait at the same time, and what waits is copied by the garbage
   * collector.
   */
  #attempt(write: Write, options: StoreCallOptions): Promise<CommandResult> {
    const { writes, leaderElsewhere, clock, onProposed } = this.#options
    const elsewhere = leaderElsewhere()
    if (elsewhere !== '') return this.#handOn(elsewhere, write, options).catch((error) => this.#insist(error, write, options))
    const startMs = clock.now()
    const committed = ({ result }: Proposed<CommandResult>): CommandResult => {
      onProposed?.('ok', clock.now() - startMs)
      return result
    }
    return writes.propose(write.command, options, write.parsed).then(committed, (error: unknown) => {
      onProposed?.(error instanceof BalsaError ? error.family : 'unknown', clock.now() - startMs)
      return this.#refusedHere(error, write, options)
    })
  }

  #handOn(address: string, { command, parsed }: Write, options: StoreCallOptions): Promise<CommandResult> {
    const { writes, leader } = this.#options
    if (writes.isCheap(parsed)) return leader.write(address, command, options)
    if (this.#costlyHandedOn >= MOST_COSTLY_HANDED_ON) return Promise.reject(overloaded())
    this.#costlyHandedOn += 1
    return leader.write(address, command, options).finally(() => (this.#costlyHandedOn -= 1))
  }

  async #refusedHere(error: unknown, write: Write, options: StoreCallOptions): Promise<CommandResult> {
    const { leader, status } = this.#options
    if (!(error instanceof BalsaError) || error.code !== 'NOT_LEADER') return this.#insist(error, write, options)
    const { leaderAddress, leaderId, memberId } = status()
    if (leaderAddress === '' || leaderId === memberId) return this.#insist(error, write, options)
    return leader.write(leaderAddress, write.command, options).catch((failure) => this.#insist(failure, write, options))
  }

  async #insist(error: unknown, write: Write, options: StoreCallOptions): Promise<CommandResult> {
    if (!(error instanceof BalsaError) || !PASSING.has(error.code)) throw error
    await this.#untilWorthwhile(error, options)
    return this.#attempt(write, options)
  }

  /** Rejects with the reason for the wait when the time is over. */
  async #untilWorthwhile(reason: BalsaError, options: StoreCallOptions): Promise<void> {
    const { replica, clock } = this.#options
    const left = options.untilMs - clock.now()
    if (left <= 0) throw new BalsaError('DEADLINE', `no leader took it in time; last error: ${reason.message}`, { cause: reason })
    if (reason.code === 'NO_LEADER') return replica.waitFor('leader-known', options)
    await new Promise<void>((resolve) => void clock.setTimer(Math.min(PAUSE_MS, left), resolve))
  }
}

/** Why a read was refused that the next leader will answer. */
export const isElection = (error: unknown): error is BalsaError =>
  error instanceof BalsaError && (error.code === 'NO_LEADER' || error.code === 'NOT_LEADER')

function isSmall(request: RangeRequest): boolean {
  if (request.rangeEnd.length === 0) return true
  const { limit, counted, countOnly, sortTarget, revision, minModRevision, maxModRevision, minCreateRevision, maxCreateRevision } = request
  const filtered = minModRevision > 0 || maxModRevision > 0 || minCreateRevision > 0 || maxCreateRevision > 0
  const bounded = limit > 0 && limit <= SMALL_RANGE_ENTRIES
  return bounded && !counted && !countOnly && sortTarget === 'key' && revision === 0 && !filtered
}

const rejected = async (error: unknown): Promise<never> => {
  throw error
}

const unfitting = (answer: KvAnswer): BalsaError =>
  new BalsaError('OUTCOME_UNKNOWN', `the state machine answered with ${answer.type}, which does not fit the question`)
