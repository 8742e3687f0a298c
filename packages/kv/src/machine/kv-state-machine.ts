import { type AppliedCommand, type Clock, type DurableState, invariant, type StateMachine } from '@balsa/raft'
import { Guard } from '../auth/guard.js'
import type { Backend, BackendDisk, WriteBatch } from '../backend/backend.js'
import { keyToString } from '../backend/byte-string.js'
import { MemoryBackend } from '../backend/memory-backend.js'
import { type Command, refusalOf, type TxnCommand, type WriteCommand, type WriteStamp } from '../model/command.js'
import { CommandBatch, type DecodedEntry } from './command-batch.js'
import { durableState } from './durable-state.js'
import { type HashMark, HashMarks } from './hash-marks.js'
import type {
  GetAnswer,
  GetQuery,
  KvAnswer,
  KvQuery,
  KvStats,
  LeaseAnswer,
  LeaseQuery,
  LeasesAnswer,
  LeasesQuery,
  RangeAnswer,
  RangeQuery,
  ScanAnswer,
  ScanQuery,
  StatsQuery,
  TxnAnswer,
  TxnQuery,
  TxnReading,
} from '../model/kv-queries.js'
import { LEASE_KEYS_ENDED_PER_COMMAND, MAX_HISTORY_REVISIONS, MAX_SORT_BYTES } from '../model/limits.js'
import { loadMachine, type MachineState, saveMachine, saveSessions } from './machine-tables.js'
import type { RaisedAlarm } from '../mvcc/alarms.js'
import { pageOfLeaseKeys, pageOfLeases } from '../mvcc/lease-pages.js'
import { keysOfLease, livingLease } from '../mvcc/leases.js'
import { MvccStore, type StoreWrites } from '../mvcc/mvcc-store.js'
import { STEP_KEYS } from '../mvcc/execute-txn.js'
import { PageCounts } from '../mvcc/page-counts.js'
import { type RangeRequest, RangeScan, revisionToScan } from '../mvcc/range.js'
import { readTxn } from '../mvcc/read-txn.js'
import type { VersionReader } from '../mvcc/reader.js'
import { operationsIn, txnRefusal } from '../mvcc/txn.js'
import { isHeavy, keysInRanges, mayBeHeavy } from '../mvcc/txn-weight.js'
import { Pacing } from '../scheduling/pacing.js'
import { type CommandResult, hashResult, keptResult, type RefusalCode } from '../model/result.js'
import { SessionTable } from './sessions.js'
import { readInSlices, takenOrNot } from './sliced-reads.js'
import type { Steps } from '../scheduling/steps.js'
import { decodeSnapshot, encodeSnapshot } from './snapshot-codec.js'
import { StateHash } from './state-hash.js'
import { EventJournal } from '../watch/events.js'
import { WatchHub, type WatchLimits } from '../watch/hub.js'

/** How a command about very many keys is spread over turns of the event loop. What it does and answers does not depend on it. */
export interface LongCommands {
  /** A command about more keys than that is long; 4 KiB of the values that it reads weigh as much as a key. Default 1024: some ms. */
  readonly keys?: number
  /** Keys between two places where it may be interrupted, about. Default 256. */
  readonly stepKeys?: number
  /** Asked there: whether it is the turn of others. Default: by the clock. For simulations, in which a turn takes no time. */
  readonly isTurnOver?: () => boolean
}

export interface KvStateMachineOptions {
  /**
   * Lets the event loop breathe while a snapshot is streamed or restored. Without it only the other side of the stream decides the pace.
   */
  readonly clock?: Clock
  /** Used by nobody else. One that survives the process is gone on with where it is. Default: in memory. */
  readonly backend?: Backend
  /**
   * Superseded revisions that are kept until they are compacted anyway; 0 = none, so that the state is the living keys alone. The same on
   * all members: it decides what commands do. Default 100,000.
   */
  readonly maxHistoryRevisions?: number
  /** Asks for a snapshot after this many bytes of commands; never when absent. */
  readonly snapshotAfterBytes?: number
  readonly watch?: WatchLimits
  /**
   * A read that is sorted by something else than keys, and has to hold more than that in memory, is refused with TOO_LARGE: keys, values
   * (unless it wants keys only, and sorts by something else) and 160 bytes each. With a limit, up to twice as many entries and 4096 more,
   * of 32 MiB together, are held; without one all. Default 512 MiB.
   */
  readonly maxSortBytes?: number
  /** Only with a clock; else every command is done in one turn. */
  readonly longCommands?: LongCommands
}

/** At least that is given to a long command: all other writes wait for it. */
const LONG_COMMAND_SLICE_MS = 4
const LONG_COMMAND_KEYS = 1024
/** Keys that a scan looks at before it asks how long it has been at it. */
const SCAN_STEP_KEYS = 512

const refused = (code: RefusalCode): CommandResult => ({ type: 'refused', code })

/** What the state shows of sessions and time while a long command is under way, which moves both before its end. */
interface Held {
  readonly timeMs: number
  readonly sessions: number
  readonly sessionResults: number
}

/** The replicated key/value store: data, revisions and sessions, changed by commands from the log alone. */
export class KvStateMachine implements StateMachine<CommandResult, KvQuery, KvAnswer> {
  readonly #clock: Clock | null
  readonly #pacing: Pacing
  readonly #snapshotAfterBytes: number
  readonly #backend: Backend
  readonly #maxHistoryRevisions: number
  readonly #maxSortBytes: number
  /** Users, roles, and who may do what. */
  readonly guard = new Guard()
  /** Watches on the applied state of this member. */
  readonly watches: WatchHub
  /** Null when the backend ends with the process. */
  readonly durable: DurableState | null
  readonly #journal = new EventJournal()
  #store: MvccStore
  #sessions = new SessionTable()
  #stateHash = new StateHash()
  readonly #hashMarks = new HashMarks()
  readonly #pageCounts = new PageCounts()
  #appliedIndex = 0
  #bytesSinceSnapshot = 0
  readonly #longCommands: LongCommands
  /** A long command is under way: the state is shown as it was before. */
  #held: Held | null = null
  /** The long command that was begun last. */
  #long: Promise<unknown> | null = null
  #timeSeenAtMs = 0

  constructor(options: KvStateMachineOptions = {}) {
    this.#clock = options.clock ?? null
    this.#pacing = new Pacing(this.#clock)
    this.#backend = options.backend ?? new MemoryBackend()
    this.#maxHistoryRevisions = options.maxHistoryRevisions ?? MAX_HISTORY_REVISIONS
    this.#maxSortBytes = options.maxSortBytes ?? MAX_SORT_BYTES
    this.#longCommands = options.longCommands ?? {}
    this.#store = this.#newStore()
    this.#take(loadMachine(this.#backend))
    this.durable = this.#backend.persistent ? durableState(this.#backend) : null
    this.watches = this.#newHub(options.watch ?? {})
    this.#snapshotAfterBytes = options.snapshotAfterBytes ?? Number.POSITIVE_INFINITY
  }

  /** Log index of the newest applied command. */
  get appliedIndex(): number {
    return this.#appliedIndex
  }

  /** 16 hexadecimal digits; see {@link KvStats.stateHash}. */
  get stateHash(): string {
    return this.#stateHash.text
  }

  /** Hashes at places that all members have in common, and the present one; empty when nothing was applied. */
  get hashMarks(): readonly HashMark[] {
    if (this.#appliedIndex === 0) return []
    const older = this.#hashMarks.all.filter(({ index }) => index < this.#appliedIndex)
    return [...older, { index: this.#appliedIndex, hash: this.#stateHash.text }]
  }

  get revision(): number {
    return this.#store.revision
  }

  /** What the state takes where it lives: pages of a file, or about so much memory. */
  get usedBytes(): number {
    return this.#backend.usedBytes
  }

  get disk(): BackendDisk {
    return this.#backend
  }

  /** See {@link KvStats.noSpace}. */
  get noSpace(): boolean {
    return this.#store.counters.noSpace
  }

  get alarms(): readonly RaisedAlarm[] {
    return this.#store.counters.alarms
  }

  /** Cluster time of the newest command. */
  get timeMs(): number {
    return this.#held?.timeMs ?? this.#sessions.timeMs
  }

  /** When that was, by the clock that was given; 0 without one. */
  get timeSeenAtMs(): number {
    return this.#timeSeenAtMs
  }

  /** When an `advance` has something to do though nobody else writes, in cluster time; 0 = now, null = never. See {@link Upkeep}. */
  get advanceAtMs(): number | null {
    if (this.#held !== null) return null
    const [store, sessions] = [this.#store.advanceAtMs, this.#sessions.sweepAtMs]
    const atMs = store === null || sessions === null ? (store ?? sessions) : Math.min(store, sessions)
    return atMs !== null && atMs <= this.timeMs ? 0 : atMs
  }

  /**
   * A promise when a command is about very many keys or bytes, and there is a clock: it is done in several turns of the event loop, and
   * until its end everybody sees the state as it was before. Stops behind the command after which `isTimeUp` says so. Throws
   * STATE_MACHINE_FAILED (fatal) for a command of a newer format.
   */
  apply(entries: readonly AppliedCommand[], isTimeUp?: () => boolean): readonly CommandResult[] | Promise<readonly CommandResult[]> {
    this.#demandRest()
    const batch = new CommandBatch(entries, isTimeUp)
    this.#applyUntilLong(batch)
    return batch.next === null ? batch.results : this.#applyInTurns(batch)
  }

  /** As `apply`, all of it in this turn. */
  applyAtOnce(entries: readonly AppliedCommand[]): readonly CommandResult[] {
    this.#demandRest()
    const batch = new CommandBatch(entries)
    while (batch.next !== null) this.#applyShort(batch)
    return batch.results
  }

  /** From a long command on. */
  async #applyInTurns(batch: CommandBatch): Promise<readonly CommandResult[]> {
    const pause = this.#pacerOfCommands()
    while (batch.next !== null) {
      const long = this.#applyLong(batch.next, pause)
      this.#long = long
      batch.answer(await long)
      this.#applyUntilLong(batch)
    }
    return batch.results
  }

  #applyUntilLong(batch: CommandBatch): void {
    while (batch.next !== null && !this.#isLong(batch.next)) this.#applyShort(batch)
  }

  /** The next command, and those behind it up to one that may be long, as one batch of the tables. */
  #applyShort(batch: CommandBatch): void {
    const run = (writes: StoreWrites): void => {
      for (let isFirst = true; batch.next !== null && (isFirst || !this.#mayBeLong(batch.next)); isFirst = false)
        batch.answer(this.#applyOne(writes, batch.next))
    }
    const reached = (): number => this.#appliedIndex
    this.#store.batch(batch.lastIndex, run, (tables) => this.#save(tables), reached)
    this.guard.saved()
    this.watches.applied()
    this.#timeSeenAtMs = this.#clock?.now() ?? 0
  }

  /** What is there is decided by the state at the time of the command: so nothing comes before it in one batch of the tables. */
  #mayBeLong({ entry, command }: DecodedEntry): boolean {
    return this.#clock !== null && ((command?.type === 'txn' && mayBeHeavy(command.txn)) || this.#sessions.sweepsAt(entry.timeMs))
  }

  /** By itself, or because very many sessions end with it. */
  #isLong(next: DecodedEntry): boolean {
    if (!this.#mayBeLong(next)) return false
    return this.#isLongTxn(next.command) || this.#sessions.endsMoreThan(this.#mostKeys, next.entry.timeMs)
  }

  #isLongTxn(command: Command | null): command is TxnCommand {
    return command?.type === 'txn' && isHeavy(this.#backend, command.txn, this.#mostKeys)
  }

  /** About how many keys it would look at or change if it were applied now. To count ends somewhere above `most`. */
  keysConcerned(command: Command, most: number): number {
    if (command.type === 'txn') return operationsIn(command.txn) + keysInRanges(this.#backend, command.txn, most)
    if (command.type !== 'leaseRevoke') return 1
    return keysOfLease(this.#backend, command.lease, '', Math.min(most + 1, LEASE_KEYS_ENDED_PER_COMMAND)).length
  }

  get #mostKeys(): number {
    return this.#longCommands.keys ?? LONG_COMMAND_KEYS
  }

  async #applyLong({ entry, command }: DecodedEntry, pause: () => Promise<void> | null): Promise<CommandResult> {
    this.#held = { timeMs: this.#sessions.timeMs, sessions: this.#sessions.size, sessionResults: this.#sessions.results }
    const { batch, writes, changed, commit } = this.#store.begin(entry.index)
    const steps = this.#applySteps(batch, writes, entry, command)
    let next = steps.next()
    for (; next.done !== true; next = steps.next()) {
      const pausing = pause()
      if (pausing !== null) await pausing
    }
    this.#finish(entry, next.value, writes.revision)
    commit((tables) => this.#save(tables))
    this.#held = null
    this.guard.saved()
    this.watches.appliedUnwritten(changed)
    this.#timeSeenAtMs = this.#clock?.now() ?? 0
    return next.value
  }

  /** No long command is under way, and none has failed. */
  #demandRest(): void {
    invariant(this.#held === null, 'one command after the other, and nothing else meanwhile')
  }

  query(query: GetQuery): GetAnswer
  query(query: StatsQuery): KvStats
  query(query: RangeQuery): RangeAnswer
  query(query: ScanQuery): ScanAnswer
  query(query: TxnQuery): TxnAnswer
  query(query: LeaseQuery): LeaseAnswer
  query(query: LeasesQuery): LeasesAnswer
  query(query: KvQuery): KvAnswer
  query(query: KvQuery): KvAnswer {
    switch (query.type) {
      case 'get':
        return { type: 'get', revision: this.#store.revision, record: this.#store.get(query.key) ?? null }
      case 'range':
        return this.#range(query)
      case 'scan':
        return { type: 'scan', answer: takenOrNot(this.scan(query)) }
      case 'txn':
        return { type: 'txn', answer: takenOrNot(this.#readTxn(query)) }
      case 'lease':
        return this.#lease(query)
      case 'leases':
        return { type: 'leases', revision: this.#store.revision, ...pageOfLeases(this.#backend, query.from) }
      case 'stats':
        return this.#stats()
    }
  }

  #range({ request, maxBytes }: RangeQuery): RangeAnswer {
    const { revision, reader } = this.#store
    const refusal = this.#store.revisionRefusal(request.revision)
    if (refusal !== null) return { type: 'range', revision, refusal, result: null }
    const scan = this.#scanOf(reader, request, maxBytes)
    while (!scan.step(SCAN_STEP_KEYS)) continue
    return rangeAnswer(revision, scan)
  }

  #scanOf(reader: VersionReader, request: RangeRequest, maxBytes: number, knownCount: number | null = null): RangeScan {
    const revision = revisionToScan(request.revision, this.#store.revision)
    return new RangeScan(reader, request, revision, maxBytes, this.#maxSortBytes, knownCount)
  }

  /** As the query, for ranges of any size: nobody else has to wait for it. */
  async scan({ request, maxBytes, visit, caller }: ScanQuery): Promise<RangeAnswer> {
    const { revision } = this.#store
    const refusal = this.#store.revisionRefusal(request.revision)
    if (refusal !== null) return { type: 'range', revision, refusal, result: null }
    const at = request.revision === 0 ? revision : request.revision
    const known = this.#pageCounts.find(at, request)
    const steps = (reader: VersionReader) => toItsEnd(this.#scanOf(reader, request, maxBytes, known), visit)
    const scan = await readInSlices(this.#backend, this.#pacing, steps, caller)
    if (!scan.isTooLarge) this.#pageCounts.note(at, request, scan)
    return rangeAnswer(revision, scan)
  }

  async #readTxn({ txn, found, caller }: TxnQuery): Promise<TxnReading> {
    const { revision, compactedRevision } = this.#store
    const refusal = txnRefusal(txn)
    if (refusal !== null) return { revision, refusal: refusal.code, outcome: null }
    const steps = (reader: VersionReader) =>
      readTxn(reader, { revision, compactedRevision }, txn, SCAN_STEP_KEYS, this.#maxSortBytes, found)
    const outcome = await readInSlices(this.#backend, this.#pacing, steps, caller)
    return typeof outcome === 'string' ? { revision, refusal: outcome, outcome: null } : { revision, refusal: null, outcome }
  }

  #lease({ lease: id, withKeys, keysFrom }: LeaseQuery): LeaseAnswer {
    const { timeMs } = this
    const found = livingLease(this.#backend, id, timeMs)
    if (found === undefined) return { type: 'lease', revision: this.#store.revision, lease: null }
    const page = withKeys ? pageOfLeaseKeys(this.#backend, id, keysFrom) : { keys: [], more: false }
    return { type: 'lease', revision: this.#store.revision, lease: { ttlMs: found.ttlMs, remainingMs: found.deadlineMs - timeMs, ...page } }
  }

  #stats(): KvStats {
    const { keys, dataBytes, compactedRevision, historyBytes, noSpace, alarms } = this.#store.counters
    return {
      type: 'stats',
      appliedIndex: this.#appliedIndex,
      revision: this.#store.revision,
      keys,
      dataBytes,
      compactedRevision,
      historyBytes,
      noSpace,
      alarms,
      sessions: this.#held?.sessions ?? this.#sessions.size,
      sessionResults: this.#held?.sessionResults ?? this.#sessions.results,
      stateHash: this.#stateHash.text,
    }
  }

  snapshot(): AsyncIterable<Uint8Array> {
    this.#demandRest()
    this.#bytesSinceSnapshot = 0
    const chunks = encodeSnapshot({
      appliedIndex: this.#appliedIndex,
      stateHash: this.#stateHash.clone(),
      tables: this.#backend.snapshot(),
      sessions: this.#sessions.cut(),
    })
    return paced(chunks, this.#pacing.pacer())
  }

  /** As `snapshot`, for those who do not know what is under way: of the state behind a long command. */
  async *snapshotAtRest(): AsyncGenerator<Uint8Array, void, undefined> {
    while (this.#held !== null) await this.#long
    yield* this.snapshot()
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    this.#demandRest()
    this.watches.replacing()
    try {
      const restored = await decodeSnapshot(chunks, this.#backend, this.#pacing.pacer())
      if (restored === null) return
      this.#store = this.#newStore()
      this.#take(restored)
      this.#hashMarks.clear()
      this.#bytesSinceSnapshot = 0
    } finally {
      this.watches.restored()
    }
  }

  #take({ appliedIndex, stateHash, sessions }: MachineState): void {
    this.#sessions = sessions
    this.#stateHash = stateHash
    this.#appliedIndex = appliedIndex
    this.guard.load(this.#backend)
  }

  /** With a batch goes what else it has changed. */
  #save(batch: WriteBatch): void {
    this.guard.save(batch)
    this.#saveSessions(batch)
    if (!this.#backend.persistent) return
    saveMachine(batch, { appliedIndex: this.#appliedIndex, stateHash: this.#stateHash, sessions: this.#sessions })
  }

  #saveSessions(batch: WriteBatch): void {
    if (this.#backend.persistent) saveSessions(batch, this.#sessions)
    else this.#sessions.takeChanges()
  }

  #newStore(): MvccStore {
    return new MvccStore(this.#backend, this.#maxHistoryRevisions, this.#journal)
  }

  #newHub(limits: WatchLimits): WatchHub {
    const clock = this.#clock
    const source = {
      tables: this.#backend,
      revision: () => this.#store.revision,
      compactedRevision: () => this.#store.compactedRevision,
    }
    return new WatchHub(source, { ...limits, journal: this.#journal, defer: clock === null ? null : (callback) => clock.defer(callback) })
  }

  isWatched(): boolean {
    return this.watches.isAwaited
  }

  wantsSnapshot(): boolean {
    return this.#bytesSinceSnapshot >= this.#snapshotAfterBytes
  }

  #applyOne(writes: StoreWrites, { entry, command }: DecodedEntry): CommandResult {
    this.#prepare(writes, entry)
    const result = command === null ? refused('INVALID') : this.#execute(writes, command, entry.index)
    this.#finish(entry, result, writes.revision)
    return result
  }

  /** As `#applyOne`, without what comes last, in steps. */
  *#applySteps(batch: WriteBatch, writes: StoreWrites, entry: AppliedCommand, command: Command | null): Steps<CommandResult> {
    const stepKeys = this.#longCommands.stepKeys ?? STEP_KEYS
    this.#demandNext(entry)
    const sweeping = this.#sessions.advanceInSteps(entry.timeMs, stepKeys)
    while (sweeping.next().done !== true) {
      this.#saveSessions(batch)
      yield
    }
    writes.prepare(this.#sessions.timeMs)
    if (command === null) return refused('INVALID')
    if (!this.#isLongTxn(command)) return this.#execute(writes, command, entry.index)
    const refusal = this.#guarded(writes, command)
    if (refusal !== null) return refused(refusal)
    const { stamp, txn } = command
    const answered = this.#answered(stamp)
    if (answered !== null) return answered
    const result = yield* writes.executeTxn(txn, this.#sessions.timeMs, stepKeys)
    if (stamp !== null) this.#sessions.record(stamp, keptResult(result))
    return result
  }

  #prepare(writes: StoreWrites, entry: AppliedCommand): void {
    this.#demandNext(entry)
    this.#sessions.advance(entry.timeMs)
    writes.prepare(this.#sessions.timeMs)
  }

  #demandNext({ index }: AppliedCommand): void {
    const appliedIndex = this.#appliedIndex
    invariant(index > appliedIndex, 'commands are applied in log order, each once', { index, appliedIndex })
  }

  #finish(entry: AppliedCommand, result: CommandResult, revision: number): void {
    const previousIndex = this.#appliedIndex
    this.#appliedIndex = entry.index
    this.#bytesSinceSnapshot += entry.command.length
    this.#stateHash.number(entry.index)
    this.#stateHash.number(entry.timeMs)
    this.#stateHash.bytes(entry.command)
    this.#stateHash.number(revision)
    hashResult(this.#stateHash, result)
    this.#hashMarks.applied(previousIndex, entry.index, () => this.#stateHash.text)
  }

  /** Decided here, by the state at this place of the log: what a member knew that took the command may be older. */
  #guarded(writes: StoreWrites, command: Command): RefusalCode | null {
    return this.guard.refusalOf(command, (lease) => writes.keysOfLease(lease), this.#sessions)
  }

  #execute(writes: StoreWrites, command: Command, index: number): CommandResult {
    const refusal = this.#guarded(writes, command)
    if (refusal !== null) return refused(refusal)
    switch (command.type) {
      case 'openSession':
        return this.#sessions.open(index, command.ttlMs, keyToString(command.clientNonce), command.user)
      case 'auth':
        return this.guard.change(command.change)
      case 'closeSession':
        return this.#sessions.close(command.session)
      case 'keepAlive':
        return this.#sessions.keepAlive(command.session)
      case 'advance':
      case 'space':
      case 'alarm':
        return writes.execute(command, index, this.#sessions.timeMs)
      default:
        return this.#write(writes, command, index)
    }
  }

  #write(writes: StoreWrites, command: WriteCommand, index: number): CommandResult {
    const { stamp } = command
    const answered = this.#answered(stamp)
    if (answered !== null) return answered
    const result = this.#executeChecked(writes, command, index)
    if (stamp !== null) this.#sessions.record(stamp, keptResult(result))
    return result
  }

  /** Null when it is to be executed. */
  #answered(stamp: WriteStamp | null): CommandResult | null {
    const check = stamp === null ? 'execute' : this.#sessions.check(stamp)
    if (check === 'execute') return null
    return 'answer' in check ? check.answer : refused(check.refused)
  }

  #executeChecked(writes: StoreWrites, command: WriteCommand, index: number): CommandResult {
    const refusal = refusalOf(command)
    return refusal === null ? writes.execute(command, index, this.#sessions.timeMs) : refused(refusal.code)
  }

  #pacerOfCommands(): () => Promise<void> | null {
    const { isTurnOver } = this.#longCommands
    const clock = this.#clock
    if (isTurnOver === undefined || clock === null) return this.#pacing.pacer(LONG_COMMAND_SLICE_MS)
    return () => (isTurnOver() ? new Promise((resolve) => clock.defer(resolve)) : null)
  }
}

function* toItsEnd(scan: RangeScan, visit?: ScanQuery['visit']): Steps<RangeScan> {
  for (let isOver = false; !isOver; ) {
    isOver = scan.step(SCAN_STEP_KEYS)
    visit?.(scan.takeFound())
    if (!isOver) yield
  }
  return scan
}

const rangeAnswer = (revision: number, scan: RangeScan): RangeAnswer =>
  scan.isTooLarge
    ? { type: 'range', revision, refusal: 'TOO_LARGE', result: null }
    : { type: 'range', revision, refusal: null, result: scan.result() }

async function* paced(chunks: Iterable<Uint8Array>, pause: () => Promise<void> | null): AsyncGenerator<Uint8Array, void, undefined> {
  for (const chunk of chunks) {
    yield chunk
    const pausing = pause()
    if (pausing !== null) await pausing
  }
}
