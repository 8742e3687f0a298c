/** What the services of etcd's API need of the member that they stand before. */
import {
  type AdminAnswer,
  type AdminRequest,
  type AnswerOf,
  type BackendDisk,
  type CommandResult,
  type Guard,
  type KeyEntry,
  type KvQuery,
  type Principal,
  type QueryCaller,
  type RangeAnswer,
  type RangeRequest,
  Scheduler,
  type WriteCommand,
} from '@balsa/kv'
import { type AgedAnswer, BalsaError, type Clock, type Random, type ReplicaEvent, type Timer, toPublicId } from '@balsa/raft'
import { type AlarmMember, AlarmType, type ResponseHeaderInit } from '@balsa/proto/etcdserverpb'
import {
  allAlarms,
  type ClientCommand,
  type Divergence,
  isElection,
  type MemberStore,
  type RequestLimits,
  type StoreCallOptions,
} from '@balsa/service'
import type { Doorkeeper } from '../../auth/doorkeeper.js'
import type { EtcdExportOptions } from '../../base/etcd-snapshot/export.js'
import { rethrow, statusOfCode, statusOfError } from './errors.js'
import { statusOfRefusal } from './limits.js'
import { EtcdCounters } from './counters.js'

export interface EtcdMemberOptions {
  readonly store: MemberStore
  readonly guard: Guard
  readonly doorkeeper: Doorkeeper
  /** For whom the store is. Default: nobody who has proved anything (null). */
  readonly principal?: Principal
  /** The same member, as somebody else sees it: they stop together. */
  readonly sameAs?: EtcdMember
  readonly clock: Clock
  readonly random: Random
  /** What a request may take, whatever its client would wait: etcd's five seconds and two election time-outs. */
  readonly requestTimeoutMs: number
  readonly requestLimits: RequestLimits
  /** What the store may take on disk; Infinity: as much as there is. */
  readonly quotaBytes: number
  readonly electionTimeoutMs: number
  /** How often a watch that asked for it hears that nothing has happened. */
  readonly watchProgressIntervalMs: number
  /** How URLs of members begin. */
  readonly schemes: { readonly peer: 'http' | 'https'; readonly client: 'http' | 'https' }
  /** Default 1. */
  readonly clusterVersion?: () => number
  /** All URLs that a member advertises, if they are known. */
  readonly urlsOf?: (id: number) => Readonly<Record<'peer' | 'client', readonly string[]>> | undefined
  /** Of operators; any member takes them. */
  readonly admin: (request: AdminRequest, options: StoreCallOptions, principal: Principal) => Promise<AdminAnswer>
  readonly snapshot: () => AsyncIterable<Uint8Array>
  /** Present if backups are served in etcd's format. Resolves to the file's checksum. */
  readonly etcdSnapshot?: ((options: EtcdExportOptions) => Promise<Uint8Array>) | undefined
  /** Where this member keeps the state. */
  readonly disk: BackendDisk
  /** States that differ although the logs are equal; null = none. */
  readonly divergence: () => Divergence | null
  /** Whether the member may be sent traffic. */
  readonly ready: () => boolean
  /** The same, apart from corruption. Default `ready`. */
  readonly caughtUp?: () => boolean
  /** Of consensus, from now on, until the signal is aborted. */
  readonly events: (signal: AbortSignal) => AsyncIterable<ReplicaEvent>
}

/** So many election time-outs without a leader, and who asked for one hears of it. */
const PATIENCE = 3

/** The store of this member with etcd's headers and errors. */
export class EtcdMember {
  readonly store: MemberStore
  readonly clock: Clock
  readonly turns: Scheduler
  /** Long answers that are being made, of all clients together. */
  readonly answers: { bytes: number }
  readonly counters: EtcdCounters
  readonly random: Random
  readonly electionTimeoutMs: number
  readonly watchProgressIntervalMs: number
  readonly quotaBytes: number
  readonly clusterId: bigint
  readonly memberId: bigint
  readonly schemes: EtcdMemberOptions['schemes']
  readonly urlsOf: EtcdMemberOptions['urlsOf']
  readonly clusterVersion: () => number
  readonly requestLimits: RequestLimits
  readonly guard: Guard
  readonly doorkeeper: Doorkeeper
  readonly principal: Principal
  readonly #options: EtcdMemberOptions
  readonly #leaderListeners = new Set<() => void>()
  #leaderTimer: Timer | null = null
  readonly #end: { stopped: boolean; readonly listeners: Set<() => void> }

  constructor(options: EtcdMemberOptions) {
    this.#options = options
    this.store = options.store
    this.guard = options.guard
    this.doorkeeper = options.doorkeeper
    this.principal = options.principal ?? null
    this.#end = options.sameAs === undefined ? { stopped: false, listeners: new Set() } : options.sameAs.#end
    this.requestLimits = options.requestLimits
    this.schemes = options.schemes
    this.urlsOf = options.urlsOf
    this.clusterVersion = options.clusterVersion ?? (() => 1)
    this.clock = options.clock
    this.turns = Scheduler.of(options.clock)
    this.answers = options.sameAs?.answers ?? { bytes: 0 }
    this.counters = options.sameAs?.counters ?? new EtcdCounters()
    this.random = options.random
    this.electionTimeoutMs = options.electionTimeoutMs
    this.watchProgressIntervalMs = options.watchProgressIntervalMs
    this.quotaBytes = options.quotaBytes
    this.clusterId = BigInt(options.store.clusterId)
    this.memberId = toPublicId(options.store.memberId)
  }

  /** From now on every stream that has no end of its own ends. */
  stop(): void {
    this.#end.stopped = true
    for (const listener of this.#end.listeners) listener()
    this.#end.listeners.clear()
  }

  /** Called once when the member stops; at once when it has. Answers how to be forgotten. */
  onStop(listener: () => void): () => void {
    const { stopped, listeners } = this.#end
    if (stopped) listener()
    else listeners.add(listener)
    return () => void listeners.delete(listener)
  }

  /**
   * Called once when no leader was known for some election time-outs. Answers how to be forgotten. One look for all who want to know: there
   * may be thousands.
   */
  onLeaderGone(listener: () => void): () => void {
    this.#leaderListeners.add(listener)
    if (this.#leaderListeners.size === 1) this.#lookForLeader(0)
    return () => {
      this.#leaderListeners.delete(listener)
      if (this.#leaderListeners.size === 0) this.#leaderTimer?.cancel()
    }
  }

  #lookForLeader(without: number): void {
    this.#leaderTimer?.cancel()
    this.#leaderTimer = this.clock.setTimer(this.electionTimeoutMs, () => {
      const now = this.hasLeader ? 0 : without + 1
      if (now <= PATIENCE) return this.#lookForLeader(now)
      const listeners = [...this.#leaderListeners]
      this.#leaderListeners.clear()
      for (const listener of listeners) listener()
    })
  }

  get stopped(): boolean {
    return this.#end.stopped
  }

  get divergence(): Divergence | null {
    return this.#options.divergence()
  }

  get ready(): boolean {
    return this.#options.ready()
  }

  events(signal: AbortSignal): AsyncIterable<ReplicaEvent> {
    return this.#options.events(signal)
  }

  /** All, as etcd has them: whoever raised one, it has the same name. Rejects with GrpcError. */
  async alarms(serializable = true): Promise<readonly AlarmMember[]> {
    const stats = await this.read({ type: 'stats' }, serializable)
    const { divergence } = this
    const memberId = BigInt(this.store.memberId)
    const leaderId = BigInt(this.store.status().leaderId ?? 0)
    const all = allAlarms({ stats, divergence, memberId, leaderId }).map(({ kind, member }) => ({
      memberID: toPublicId(member),
      alarm: ALARMS[kind],
    }))
    return [...new Map(all.map((entry) => [`${entry.memberID} ${entry.alarm}`, entry])).values()]
  }

  /** It votes, and has nothing to read. */
  get isWitness(): boolean {
    const { memberId, members } = this.store.status()
    return members.some(({ id, role }) => id === memberId && role === 'witness')
  }

  get hasLeader(): boolean {
    return this.store.status().leaderId !== null
  }

  /** `revision` default: the one that this member has applied. */
  header(revision: number = this.store.revision()): ResponseHeaderInit {
    return { clusterId: this.clusterId, memberId: this.memberId, revision, raftTerm: this.store.term() }
  }

  untilMs(): number {
    return this.clock.now() + this.#options.requestTimeoutMs
  }

  /** Rejects with GrpcError. */
  read<Query extends KvQuery>(query: Query, serializable: boolean): Promise<AnswerOf<Query>> {
    return this.answerRead(query, serializable, asItIs)
  }

  /** A range of any size, of which `visit` is given the entries by and by: the answer has none. Rejects with GrpcError. */
  async scan(
    request: RangeRequest,
    serializable: boolean,
    visit: (entries: readonly KeyEntry[]) => void,
    caller?: QueryCaller,
  ): Promise<RangeAnswer> {
    const { answer } = await this.read({ type: 'scan', request, maxBytes: Number.POSITIVE_INFINITY, visit, caller }, serializable)
    return answer.catch(rethrow)
  }

  /** As `read`; the answer for the client is made in the same step, as in `answer`. */
  answerRead<Query extends KvQuery, Answer>(
    query: Query,
    serializable: boolean,
    answerOf: (found: AnswerOf<Query>) => Answer,
  ): Promise<Answer> {
    const options = { consistency: serializable ? 'stale' : 'linearizable', untilMs: this.untilMs() } as const
    const found = ({ answer }: AgedAnswer<AnswerOf<Query>>): Answer => {
      if (!serializable) this.counters.countRead(this.untilMs() - options.untilMs)
      return answerOf(answer)
    }
    // As in etcd, and as for writes: many clients do not ask again.
    const outliveElection = (error: unknown): Promise<Answer> =>
      isElection(error)
        ? this.store
            .readWithAge(query, { ...options, patient: true })
            .then(found, (again: unknown) => this.#readFailed(again, serializable))
        : this.#readFailed(error, serializable)
    return this.store.readWithAge(query, options).then(found, outliveElection)
  }

  #readFailed(error: unknown, serializable: boolean): never {
    if (!serializable) this.counters.countFailedRead(error)
    return rethrow(error)
  }

  /** Rejects with GrpcError, also when the state machine refuses. */
  write<Type extends CommandResult['type']>(command: ClientCommand & WriteCommand, type: Type): Promise<ResultOf<Type>> {
    return this.answer(command, type, asItIs)
  }

  /**
   * As `write`; the answer for the client is made in the same step, because each step of a call that waits is a promise more for the
   * garbage collector.
   */
  answer<Type extends CommandResult['type'], Answer>(
    command: ClientCommand & WriteCommand,
    type: Type,
    answerOf: (result: ResultOf<Type>) => Answer,
  ): Promise<Answer> {
    return this.execute(command).then((result) => {
      if (result.type === 'refused') throw statusOfRefusal(result.code, command, this.clusterVersion())
      return answerOf(fitting(result, type))
    }, rethrow)
  }

  /**
   * As `write`, for what may as well be done twice: what may have been lost with a leader is done again, and whoever asked outlives him.
   * A function makes the command anew for each attempt.
   */
  async repeat<Type extends CommandResult['type']>(
    command: (ClientCommand & WriteCommand) | (() => ClientCommand & WriteCommand),
    type: Type,
  ): Promise<ResultOf<Type>> {
    const untilMs = this.untilMs()
    for (;;) {
      try {
        return fitting(await this.execute(typeof command === 'function' ? command() : command), type)
      } catch (error) {
        const isUnknown = error instanceof BalsaError && error.family === 'unknown'
        if (!isUnknown || this.clock.now() >= untilMs) throw statusOfError(error)
      }
    }
  }

  /** For what has no answer of its own. Rejects with GrpcError. */
  async command(command: ClientCommand): Promise<void> {
    const result = await this.execute(command).catch(rethrow)
    if (result.type === 'refused') throw statusOfCode(result.code, `refused: ${result.code}`)
  }

  /**
   * As in etcd, the member that answers has applied what it answers for: whoever reads its state or watches it next finds the write done
   * there as well. Rejects with BalsaError; a refusal of the state machine is a result.
   */
  execute(command: ClientCommand): Promise<CommandResult> {
    return this.store.execute(command, { untilMs: this.untilMs() })
  }

  /** Any member takes it; the leader answers. Rejects with BalsaError. */
  admin(request: AdminRequest): Promise<AdminAnswer> {
    return this.#options.admin(request, { untilMs: this.untilMs() }, this.principal)
  }

  /** The whole state as this member would send it to another one. */
  snapshot(): AsyncIterable<Uint8Array> {
    return this.#options.snapshot()
  }

  get etcdSnapshot(): EtcdMemberOptions['etcdSnapshot'] {
    return this.#options.etcdSnapshot
  }

  get disk(): BackendDisk {
    return this.#options.disk
  }

  /** Returns when the member is as new as the cluster was when this was called. */
  async synchronise(): Promise<void> {
    await this.read({ type: 'stats' }, false)
  }
}

type ResultOf<Type extends CommandResult['type']> = Extract<CommandResult, { readonly type: Type }>

const asItIs = <Result>(result: Result): Result => result

/** Throws GrpcError. */
function fitting<Type extends CommandResult['type']>(result: CommandResult, type: Type): ResultOf<Type> {
  if (result.type === 'refused') throw statusOfCode(result.code, `refused: ${result.code}`)
  if (result.type !== type) throw statusOfCode('OUTCOME_UNKNOWN', 'the store returned an unexpected result')
  return result as ResultOf<Type>
}

const ALARMS = { noSpace: AlarmType.NOSPACE, corrupt: AlarmType.CORRUPT, full: AlarmType.NOSPACE } as const
