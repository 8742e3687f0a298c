import { BalsaError, invariant } from '@balsa/util/internal'
import type { Storage } from '../../log/storage.js'
import type { Clock } from '../../ports/clock.js'
import type { AppliedCommand, AppliedVersion, StateMachine } from '../../ports/state-machine.js'
import { requireSessionSupport } from '../sessions/session-machine.js'
import type { Entry, LogIndex, SnapshotMeta, Term } from '../../base/types.js'
import { asIndex, EntryType, plainBytes, ZERO_INDEX, ZERO_TERM } from '../../base/types.js'
import type { ConsensusCore } from '../consensus-core.js'
import { isVersionMark, MachineVersion } from '../versions/machine-version.js'
import { isOnDisk } from './disk-machine.js'
import { restoreMachine } from './restore-machine.js'
import { machineFailure } from './machine-failure.js'
import type { ProposalTable } from '../calls/proposals.js'

export interface ApplyLimits {
  /** The most entries in one call of `apply`. */
  readonly maxApplyEntries: number
  /** The most payload bytes in one call of `apply`. A larger command is applied alone. */
  readonly maxApplyBytes: number
  /** The time slice of one call of `apply`, after which its `isTimeUp` returns true. Infinity: no limit. */
  readonly maxApplyMs: number
}

/** The index, term and cluster time of an entry. */
export interface LogPosition {
  readonly index: LogIndex
  readonly term: Term
  readonly timeMs: number
}

/** The last applied entry, which a snapshot taken now would record. */
export interface SnapshotPoint extends LogPosition {
  /** The entry before the last applied one, if it is known. */
  readonly before: LogPosition | null
}

export const START: LogPosition = { index: ZERO_INDEX, term: ZERO_TERM, timeMs: 0 }

type ApplyListener = (commands: number, durationMs: number) => void

export interface ApplyHooks {
  /** Called after a batch has been applied, while the state machine is idle. */
  applied(index: LogIndex, bytes: number): void
  restored(meta: SnapshotMeta): void
  /** Called with a fatal error, after which the replica must stop. */
  failed(error: unknown): void
  /** Registers work that a clean stop must wait for. */
  track(work: Promise<unknown>): void
}

/** The key of a replica's apply loop, for its metrics and backups. It is a symbol so that it stays out of the public API. */
export const APPLY_LOOP: unique symbol = Symbol('apply loop')

/** Added to each payload to estimate the growth of the log. */
const ENTRY_OVERHEAD_BYTES = 32

const NO_ENTRIES: readonly Entry[] = []

/** The commands that this member forwarded to the leader. They resolve when this member applies them. */
interface ForwardedCommands<Result> {
  readonly pending: number
  applied(entry: Entry, result: Result): void
}

/** What the loop is doing. Only `applying` and `restoring` occupy the state machine. */
type Phase = 'ready' | 'awaitingDisk' | 'awaitingInstall' | 'applying' | 'restoring' | 'yielding'

/** The phases that may follow each phase. Work starts only from `ready`, so two batches or restores never overlap. */
const NEXT_PHASES: Readonly<Record<Phase, readonly Phase[]>> = {
  ready: ['applying', 'awaitingDisk', 'awaitingInstall'],
  awaitingDisk: ['ready'],
  awaitingInstall: ['restoring'],
  applying: ['yielding'],
  restoring: ['yielding'],
  yielding: ['ready'],
}

interface PendingRestore {
  readonly meta: SnapshotMeta
  /** Resolves when storage has installed the file. */
  readonly installed: Promise<unknown>
}

/**
 * Delivers committed entries and snapshots to the state machine: in order, in bounded batches, and once per start. Nothing else calls
 * `apply` or `restore`. Snapshots and reads run only between batches. A slow state machine delays only this loop, while entries wait in the
 * log.
 */
export class ApplyLoop<Result> {
  /** Called with the last entry of each batch or snapshot, before the state machine gets it. */
  beforeApply: ((last: LogPosition) => void) | null = null
  /** Called with the number of commands that a call of `apply` has applied, and its duration. */
  afterApply: ApplyListener | null = null
  /** Called when a version mark is applied, unless the same batch has a later one. The state stays unchanged until the promise resolves. */
  atMark: ((index: LogIndex) => Promise<void> | null) | null = null
  /** Called after each batch, with its entries and a result for each command. Marks, and the commands of a witness, have no results. */
  readonly listeners: ((entries: readonly Entry[], results: readonly Result[]) => void)[] = []
  readonly version: MachineVersion
  readonly #core: ConsensusCore
  readonly #storage: Storage
  readonly #machine: StateMachine<Result>
  readonly #clock: Clock
  readonly #proposals: ProposalTable<Result>
  readonly #forwarded: ForwardedCommands<Result> | undefined
  readonly #limits: ApplyLimits
  readonly #hooks: ApplyHooks
  readonly #copiesCommands: boolean

  #position: LogPosition
  #before: LogPosition | null = null
  /** The applied index at startup. The core's commit index may still be lower. */
  readonly #startIndex: LogIndex
  #commitIndex: LogIndex
  /** Returns the last index that may be applied once it is committed. */
  readonly #ceiling: () => number
  #restore: PendingRestore | null = null
  #phase: Phase = 'ready'
  #stopped = false
  /** Ends the newest wait that `close` waits for. Null if there is none. */
  #endWait: (() => void) | null = null
  /** Whether this member has skipped commands while it was a witness. */
  #skipped = false
  #idleCallbacks: ((point: SnapshotPoint) => void)[] = []
  /** The unapplied remainder of the last batch, kept to avoid reading it from disk again. */
  #rest: readonly Entry[] = NO_ENTRIES
  #calledAtMs = 0
  /** `isTimeUp` has returned true during this batch. Only then may the state machine return early. */
  #wasTimeUp = false

  constructor(options: {
    readonly core: ConsensusCore
    readonly storage: Storage
    readonly machine: StateMachine<Result>
    readonly clock: Clock
    readonly proposals: ProposalTable<Result>
    readonly forwarded?: ForwardedCommands<Result>
    readonly limits: ApplyLimits
    readonly hooks: ApplyHooks
    readonly copiesCommands?: boolean
    readonly version?: MachineVersion | undefined
    /** The last entry that the state machine has already applied. */
    readonly start: LogPosition
    /** How far the local log is synced. Only a state on disk needs it. */
    readonly durableEnd?: { readonly index: number } | null
  }) {
    this.version = options.version ?? new MachineVersion()
    this.#core = options.core
    this.#copiesCommands = options.copiesCommands ?? true
    this.#storage = options.storage
    this.#machine = options.machine
    this.#clock = options.clock
    this.#proposals = options.proposals
    this.#forwarded = options.forwarded
    this.#limits = options.limits
    this.#hooks = options.hooks
    this.#position = options.start
    this.#startIndex = options.start.index
    this.#commitIndex = options.start.index
    this.#ceiling = isOnDisk(options.machine) ? () => options.durableEnd?.index ?? 0 : () => Infinity
  }

  get appliedIndex(): LogIndex {
    return this.#position.index
  }

  /** Whether the state can be queried. False while a snapshot is being restored. */
  get readable(): boolean {
    return this.#phase !== 'restoring'
  }

  /** True when the state machine is idle and reflects exactly the entries up to `appliedIndex`. */
  get isIdle(): boolean {
    return this.#phase !== 'applying' && this.#phase !== 'restoring'
  }

  /** Whether the next batch is waiting for the state machine's disk or for a log read. False while the state machine is applying. */
  get waitsForDisk(): boolean {
    return this.#phase === 'awaitingDisk'
  }

  /** Allows entries up to `index` to be applied. */
  commit(index: LogIndex): void {
    if (index <= this.#startIndex) return
    invariant(index >= this.#commitIndex, 'the commit index never goes back', { index, commitIndex: this.#commitIndex })
    this.#commitIndex = index
  }

  /** Queues a snapshot from the leader. It is restored before any further entry, and the entries that it covers are skipped. */
  restore(meta: SnapshotMeta, installed: Promise<unknown>): void {
    invariant(this.#restore === null && this.#phase !== 'restoring', 'a snapshot is installed only once the last one is restored')
    invariant(meta.index > this.#position.index, 'a snapshot is ahead of the state that it replaces', { index: meta.index })
    this.#restore = { meta, installed }
    if (meta.index > this.#commitIndex) this.#commitIndex = meta.index
  }

  /** Runs `callback` synchronously between two batches, immediately if possible. A pending restore runs first. */
  whenIdle(callback: (point: SnapshotPoint) => void): void {
    if (!this.isIdle || this.#restore !== null) this.#idleCallbacks.push(callback)
    else callback(this.#snapshotPoint)
  }

  get #snapshotPoint(): SnapshotPoint {
    return { ...this.#position, before: this.#before }
  }

  stop(): void {
    this.#stopped = true
    this.#idleCallbacks = []
  }

  /** After `stop`, ends the wait for a running `apply` or `restore`, so that the replica can close. Returns whether one was running. */
  abandon(): boolean {
    if (!this.#stopped || this.isIdle || this.#endWait === null) return false
    this.#endWait()
    return true
  }

  /** Committed entries that are not applied yet. */
  get backlog(): number {
    return this.#commitIndex - this.#position.index
  }

  /** Whether `pump` would start a batch or a restore. */
  get hasWork(): boolean {
    return this.#phase === 'ready' && !this.#stopped && (this.#restore !== null || this.#position.index < this.#lastApplicable)
  }

  get #lastApplicable(): number {
    return Math.min(this.#commitIndex, this.#ceiling())
  }

  /** Starts the next batch or restore, unless one is running. Applies at most one batch before it returns. */
  pump(): void {
    if (!this.hasWork) return
    if (this.#restore !== null) this.#beginRestore(this.#restore)
    else this.#nextBatch()
  }

  #enter(phase: Phase): void {
    invariant(NEXT_PHASES[this.#phase].includes(phase), 'the apply loop does one thing at a time', { from: this.#phase, to: phase })
    this.#phase = phase
  }

  #nextBatch(): void {
    const ready = this.#machine.durable?.ready?.() ?? null
    if (ready !== null) {
      this.#enter('awaitingDisk')
      // Do not track this wait, or `close` could hang: after a log failure, the state may never become durable.
      void this.#continueWith(ready, () => {
        this.#enter('ready')
        this.pump()
      })
      return
    }
    const from = asIndex(this.#position.index + 1)
    const to = asIndex(Math.min(this.#lastApplicable, this.#position.index + this.#limits.maxApplyEntries))
    const entries = this.#core.entries(from, to, this.#limits.maxApplyBytes)
    const rest = this.#rest
    this.#rest = NO_ENTRIES
    if (entries !== null) this.#apply(entries)
    // Use the remainder of the last batch, unless a snapshot has been restored since.
    else if (rest[0]?.index === from) this.#apply(rest)
    else this.#readBatch(from, to)
  }

  #readBatch(from: LogIndex, to: LogIndex): void {
    this.#enter('awaitingDisk')
    const read = this.#storage.readEntries(from, to, this.#limits.maxApplyBytes)
    this.#await(read, (entries) => {
      this.#enter('ready')
      // Apply the entries unless a snapshot that covers them arrived during the read.
      if (this.#restore === null) {
        invariant(entries.length > 0, 'committed entries that are not applied yet are in the log', { from, to })
        this.#apply(entries)
      } else {
        this.pump()
      }
    })
  }

  /** Applies the entries before the first version mark, or else that mark. */
  #apply(entries: readonly Entry[]): void {
    const markAt = this.#core.isWitness ? -1 : entries.findIndex(isVersionMark)
    if (markAt < 0) return this.#applyCommands(entries)
    this.#rest = entries.slice(Math.max(1, markAt))
    if (markAt > 0) this.#applyCommands(entries.slice(0, markAt))
    else this.#applyMark(entries[0] as Entry)
  }

  #applyMark(mark: Entry): void {
    invariant(mark.index === this.#position.index + 1, 'entries are applied in order, without a gap', { index: mark.index })
    this.#requireAll([mark])
    const from = this.version.required
    this.version.read(mark.payload)
    const to = this.version.required
    this.beforeApply?.(mark)
    this.#enter('applying')
    const changing = to > from ? this.#changeVersion({ index: mark.index, term: mark.term, timeMs: mark.timeMs, from, to }) : null
    if (changing === null) this.#finishMark(mark)
    else this.#await(changing, () => this.#finishMark(mark))
  }

  /** Returns null if the state machine has finished already. */
  #changeVersion(change: AppliedVersion): Promise<void> | null {
    const fail = (error: unknown): never => {
      throw machineFailure('applyVersion', error)
    }
    try {
      const result = this.#machine.applyVersion?.(change)
      return isPromise(result) ? Promise.resolve(result).catch(fail) : null
    } catch (error) {
      return fail(error)
    }
  }

  #finishMark(mark: Entry): void {
    const work = this.#rest.some(isVersionMark) ? null : (this.atMark?.(mark.index) ?? null)
    if (work === null) this.#applied([mark], [])
    else this.#await(work, () => this.#applied([mark], []))
  }

  #applyCommands(entries: readonly Entry[]): void {
    const commands = this.#commandsOf(entries)
    this.beforeApply?.(entries.at(-1) ?? this.#position)
    this.#enter('applying')
    const { isWitness } = this.#core
    if (isWitness) this.#skipped ||= commands.length > 0
    else this.#requireAll(entries)
    if (isWitness || commands.length === 0) {
      this.#applied(entries, [])
      return
    }
    const results = this.#callMachine(commands)
    if (isPromise(results)) this.#awaitResults(entries, commands, results)
    else this.#handleResults(entries, commands, results)
  }

  #awaitResults(entries: readonly Entry[], commands: readonly Entry[], results: Promise<readonly Result[]>): void {
    const guarded = results.catch((error: unknown) => {
      throw machineFailure('apply', error)
    })
    this.#await(guarded, (answers) => this.#handleResults(entries, commands, answers))
  }

  #handleResults(entries: readonly Entry[], commands: readonly Entry[], results: readonly Result[]): void {
    const { length } = commands
    const given: unknown = results
    if (!Array.isArray(given) || given.length > length || given.length < (this.#wasTimeUp ? 1 : length)) {
      const answer = Array.isArray(given) ? `${given.length} results` : String(given)
      throw new BalsaError('STATE_MACHINE_FAILED', `the state machine answered ${length} commands with ${answer}`, {
        hint: '`apply` returns a list with one result for each command.',
      })
    }
    this.afterApply?.(results.length, this.#clock.now() - this.#calledAtMs)
    const firstLeft = commands[results.length]
    if (firstLeft === undefined) return this.#applied(entries, results)
    const done = firstLeft.index - this.#position.index - 1
    this.#rest = entries.slice(done)
    this.#applied(entries.slice(0, done), results)
  }

  /** Throws if commands are missing because this member was a witness, even if that configuration has since been rolled back. */
  #requireAll(entries: readonly Entry[]): void {
    const gone = entries.find((entry) => entry.type === EntryType.stripped)
    if (!this.#skipped && gone === undefined) return
    throw new BalsaError('CORRUPT', 'cannot apply the log: this member was a witness and lacks earlier commands', {
      hint: 'Start it again. If that does not help, remove it, and add it under a new id with an empty data directory.',
    })
  }

  /** Returns the batch's commands, after checking that the batch starts right after the last applied entry and has no gap. */
  #commandsOf(entries: readonly Entry[]): readonly Entry[] {
    let index: number = this.#position.index
    for (const entry of entries) {
      index++
      invariant(entry.index === index, 'entries are applied in order, without a gap', { index: entry.index, expected: index })
      if (isCommand(entry) && !isVersionMark(entry)) requireSessionSupport(this.#machine, entry.payload)
    }
    invariant(index <= this.#commitIndex, 'only committed entries are applied', { index, commitIndex: this.#commitIndex })
    return entries.every(isCommand) ? entries : entries.filter(isCommand)
  }

  #callMachine(commands: readonly Entry[]): readonly Result[] | Promise<readonly Result[]> {
    this.#calledAtMs = this.#clock.now()
    this.#wasTimeUp = false
    try {
      return this.#machine.apply(commands.map(this.#toApplied), this.#isTimeUp)
    } catch (error) {
      throw machineFailure('apply', error)
    }
  }

  readonly #toApplied = ({ index, term, timeMs, payload }: Entry): AppliedCommand => {
    // Each copy (command-copies.ts) has its own buffer. A shared one would stay in memory for a single kept command, and be emptied by a
    // transfer. Without a copy, the leader may hold the caller's Buffer, but all state machines must see the same type.
    return { index, term, timeMs, command: this.#copiesCommands ? new Uint8Array(payload) : plainBytes(payload) }
  }

  readonly #isTimeUp = (): boolean => (this.#wasTimeUp ||= this.#clock.now() >= this.#calledAtMs + this.#limits.maxApplyMs)

  #applied(entries: readonly Entry[], results: readonly Result[]): void {
    let bytes = 0
    for (const entry of entries) bytes += entry.payload.length + ENTRY_OVERHEAD_BYTES
    this.#settle(entries, results)
    const last = entries[entries.length - 1]
    invariant(last !== undefined, 'a batch is never empty')
    this.#before = positionOf(entries[entries.length - 2]) ?? this.#position
    this.#position = { index: last.index, term: last.term, timeMs: last.timeMs }
    this.#enter('yielding')
    if (this.#stopped) return
    this.#hooks.applied(last.index, bytes)
    for (const listener of this.listeners) listener(entries, results)
    this.#finishBatch()
  }

  /** Resolves the proposals that wait for these entries, if there are any. */
  #settle(entries: readonly Entry[], results: readonly Result[]): void {
    const forwarded = this.#forwarded?.pending === 0 ? undefined : this.#forwarded
    if (!this.#proposals.hasAccepted && forwarded === undefined) return
    let position = 0
    for (const entry of entries) {
      // An entry without a command has no result, but may have replaced a proposal at its index.
      const result = entry.type === EntryType.command ? results[position++] : undefined
      this.#proposals.settle(entry.index, entry.term, result as Result)
      forwarded?.applied(entry, result as Result)
    }
  }

  /** Ends a batch or restore. The next batch starts in a later iteration, so that timers and I/O can run. */
  #finishBatch(): void {
    this.#runIdleCallbacks()
    if (this.#restore === null && this.#position.index >= this.#lastApplicable) {
      this.#enter('ready')
      return
    }
    this.#clock.defer(() => {
      this.#enter('ready')
      this.#guard(() => this.pump())
    })
  }

  #runIdleCallbacks(): void {
    if (this.#idleCallbacks.length === 0 || this.#restore !== null) return
    const callbacks = this.#idleCallbacks
    this.#idleCallbacks = []
    for (const callback of callbacks) callback(this.#snapshotPoint)
  }

  #beginRestore(pending: PendingRestore): void {
    this.#enter('awaitingInstall')
    this.#await(pending.installed, () => {
      this.#restore = null
      this.#await(this.#replaceState(pending.meta), () => this.#restored(pending.meta))
    })
  }

  async #replaceState(meta: SnapshotMeta): Promise<void> {
    this.beforeApply?.(meta)
    this.#enter('restoring')
    await restoreMachine(this.#machine, this.#storage, meta, () => this.#stopped, this.version)
  }

  #restored(meta: SnapshotMeta): void {
    this.#before = null
    this.#position = { index: meta.index, term: meta.term, timeMs: meta.timeMs }
    this.#enter('yielding')
    this.#hooks.restored(meta)
    this.#finishBatch()
  }

  /** Like `#continueWith`, but `close` waits for the work. */
  #await<T>(work: Promise<T>, next: (value: T) => void): void {
    const { promise, resolve } = Promise.withResolvers<void>()
    const end = (): void => {
      if (this.#endWait === end) this.#endWait = null
      resolve()
    }
    this.#endWait = end
    this.#hooks.track(promise)
    this.#continueWith(work, next).then(end, end)
  }

  /** Calls `next` with the result, unless the replica has stopped meanwhile. */
  #continueWith<T>(work: Promise<T>, next: (value: T) => void): Promise<void> {
    return work.then(
      (value) => {
        if (!this.#stopped) this.#guard(() => next(value))
      },
      (error: unknown) => {
        if (!this.#stopped) this.#hooks.failed(error)
      },
    )
  }

  /** Runs a step outside the driver's loop, and reports any error as fatal. */
  #guard(step: () => void): void {
    try {
      step()
    } catch (error) {
      this.#hooks.failed(error)
    }
  }
}

const isCommand = (entry: Entry): boolean => entry.type === EntryType.command

function positionOf(entry: Entry | undefined): LogPosition | null {
  return entry === undefined ? null : { index: entry.index, term: entry.term, timeMs: entry.timeMs }
}

function isPromise<T>(value: T | Promise<T>): value is Promise<T> {
  return typeof (value as { readonly then?: unknown } | null | undefined)?.then === 'function'
}
