/** Gives the application one stable `Replica`, which delegates to the current replica as the lifecycle reopens it. */
import { type DataDirectory, NodeClock } from '@balsa/host'
import { ADD_METRICS, type MetricsPage, type ReplicaMetrics } from '@balsa/host/internal'
import {
  BalsaError,
  type CallOptions,
  type CloseOptions,
  type EventStreamOptions,
  type Proposed,
  type ProposeOptions,
  Replica,
  type ReplicaEvent,
  type WaitCondition,
} from '@balsa/raft'
import { CONNECTED, FAIL, type Lifecycle, type Outcome, PENDING_BYTES, ProposalLine, RECOVERY } from '@balsa/raft/internal'
import type { BackupInfo, ManagementOptions, MembershipCalls } from '../embedded/management-types.js'
import { type BackupRequest, backupRequest, membershipCalls } from '../embedded/membership-calls.js'
import { manageMembership } from '../embedded/membership-requests.js'
import { lateCode } from '../late-code.js'
import type { OperatingCalls } from './operating-options.js'
import type { BackupSink, OpenSnapshots } from './replica-backup.js'
import type { ReplicaFront } from './replica-front.js'

interface Parts {
  readonly lifecycle: Lifecycle<ReplicaFront, ReplicaFront>
  readonly lock: DataDirectory
  readonly beforeUnlock: () => Promise<void>
  readonly warn: (text: string) => void
  readonly metrics: ReplicaMetrics
  readonly reopens: boolean
  readonly deadlineMs: number
  readonly isClustered: boolean
  /** The replica's limit on pending commands, which also counts those that are held back. */
  readonly maxPendingProposals: number
}

const POLL_MS = 50
/** How long a member that stops waits for the snapshots that backups are reading. */
const SNAPSHOT_END_MS = 10_000

/** The key of the replica's call that streams a backup anywhere. */
export const BACK_UP_TO: unique symbol = Symbol('back up to')
export interface BackupSource {
  [BACK_UP_TO]<Result>(sink: BackupSink<Result>, request: Pick<BackupRequest, 'stale' | 'timeoutMs'>): Promise<Result>
}

/** The key of the replica's call that returns which resource its storage is waiting for, if any. */
export const SHORTAGE: unique symbol = Symbol('shortage')
export interface ShortageSource {
  [SHORTAGE](): 'disk-full' | 'no-descriptors' | null
}

export class SupervisedReplica {
  /** The application's replica. During a repair its calls fail with the retryable NO_LEADER. Listeners and handlers stay registered. */
  readonly replica: Replica & OperatingCalls
  readonly membership: MembershipCalls
  /** Returns the name of the host's group that a backup is to record, if any. */
  groupOfBackups = (): string | undefined => undefined
  readonly #parts: Parts
  /** Registrations and settings to apply again to each reopened replica. */
  readonly #setups = new Map<unknown, (replica: Replica) => void>()
  readonly #line: ProposalLine
  /** The state machine's snapshots that backups are reading. */
  readonly #openSnapshots: OpenSnapshots = new Set()
  #current: Replica
  #fatal: BalsaError | null = null

  constructor(parts: Parts) {
    const { lifecycle, lock } = parts
    this.#parts = parts
    this.#line = new ProposalLine(new NodeClock(), parts.maxPendingProposals)
    this.#line.onResult = parts.metrics.committed
    this.#line.onOutcome = parts.metrics.proposed
    this.#current = lifecycle.front.replica
    this.membership = membershipCalls(parts, (request) => this.#guard(manageMembership(lifecycle.front, request)))
    const closed = lifecycle.stopped.then(async (error) => {
      this.#fatal = error
      // The state machine closes its files next, so end the snapshots that read them.
      await this.#endSnapshots()
      await parts.beforeUnlock()
      // Ignore a failure to unlock: `closed` must never reject, and the next startup removes a stale lock.
      await lock.close().catch(() => undefined)
      return error
    })
    this.replica = delegate(() => this.#current, {
      ...this.membership,
      ...this.#overrides(),
      closed,
      metrics: () => parts.metrics.render(),
      [ADD_METRICS]: (page: MetricsPage, group: string | null) => parts.metrics.addTo(page, group),
      [BACK_UP_TO]: this.#backUpTo,
      [SHORTAGE]: this.#shortage,
    })
  }

  /** Stops counting the outcomes of `propose`, and returns the counter. For a caller whose commands are not its log entries. */
  takeOutcomeCounter(): (outcome: Outcome) => void {
    this.#line.onOutcome = null
    return this.#parts.metrics.proposed
  }

  adopt(replica: Replica): void {
    this.#current = replica
    for (const setup of this.#setups.values()) setup(replica)
  }

  /**
   * Tries to take a snapshot. A snapshot only speeds up the next startup, so this ignores failures, and gives up if disk space or file
   * descriptors run out.
   */
  async trySnapshot(): Promise<void> {
    const { space, descriptors } = this.#parts.lifecycle.health
    let poll: NodeJS.Timeout | undefined
    const blocked = new Promise<void>((resolve) => (poll = setInterval(() => (space.isFull || descriptors.isFull) && resolve(), POLL_MS)))
    await Promise.race([this.#current.takeSnapshot().catch(() => undefined), blocked])
    clearInterval(poll)
  }

  async backup(path: string, options: ManagementOptions): Promise<BackupInfo> {
    const request = backupRequest(path, options, this.#parts.deadlineMs)
    const { fileSink } = await lateCode('backup', import('./replica-backup.js'))
    return this.#backUpTo(fileSink(request.path), request)
  }

  readonly #backUpTo: BackupSource[typeof BACK_UP_TO] = async (sink, request) => {
    const { backUpReplica } = await lateCode('backup', import('./replica-backup.js'))
    const { replica, machine } = this.#parts.lifecycle.front
    return this.#guard(backUpReplica(replica, machine, { ...request, group: this.groupOfBackups() }, this.#openSnapshots, sink))
  }

  readonly #shortage: ShortageSource[typeof SHORTAGE] = () => {
    const { space, descriptors } = this.#parts.lifecycle.health
    if (space.isFull) return 'disk-full'
    return descriptors.isFull ? 'no-descriptors' : null
  }

  /** A generator returns only after its pending `next`, so a snapshot that never yields cannot be ended. */
  async #endSnapshots(): Promise<void> {
    const ended = Promise.allSettled([...this.#openSnapshots].map((chunks) => chunks.return()))
    const late = Promise.withResolvers<'late'>()
    const timer = setTimeout(() => late.resolve('late'), SNAPSHOT_END_MS)
    const outcome = await Promise.race([ended, late.promise])
    clearTimeout(timer)
    if (outcome === 'late')
      this.#parts.warn(`the state machine's snapshot for a backup has not ended within ${SNAPSHOT_END_MS} ms; closing without it`)
  }

  #overrides(): Partial<Replica> & Pick<Replica, 'transferLeadership'> {
    const { lifecycle, reopens } = this.#parts
    return {
      propose: (command, call) => this.#line.runCommand(command, call ?? {}, this.#current[PENDING_BYTES], this.#propose),
      read: (query, call) => this.#guard(this.#current.read(query, call), call),
      readWithAge: (query, call) => this.#guard(this.#current.readWithAge(query, call), call),
      readIndex: (call) => this.#guard(this.#current.readIndex(call), call),
      waitFor: (condition, call) => this.#waitFor(condition, call),
      changeMembership: (changes, call) => this.#guard(lifecycle.front.forwardChange(changes, call), call),
      transferLeadership: (target, call) => this.#guard(this.#current.transferLeadership(target, call), call),
      on: (type, listener) => this.#subscribe((replica) => replica.on(type, listener)),
      onStall: (listener) => this.#subscribe((replica) => replica.onStall(listener)),
      onSnapshotFailure: (listener) => this.#subscribe((replica) => replica.onSnapshotFailure(listener)),
      callPeer: (to, method, request, call) => this.#current.callPeer(to, method, request, call),
      handlePeerCalls: (method, handler) => this.#subscribe((replica) => replica.handlePeerCalls(method, handler)),
      events: (options) => (reopens ? { [Symbol.asyncIterator]: () => this.#events(options) } : this.#current.events(options)),
      reportUnfit: (reason) => this.#setUp('unfit', (replica) => replica.reportUnfit(reason)),
      preferLeaders: (ids) => this.#setUp('preferred', (replica) => replica.preferLeaders(ids)),
      setMinClusterVersion: (version) => this.#setUp(version, (replica) => replica.setMinClusterVersion(version)),
      close: (options) => this.#close(options),
      [FAIL]: (error) => this.#current[FAIL](error),
      [Symbol.asyncDispose]: () => this.#close(),
    }
  }

  readonly #propose = (command: Uint8Array, call: ProposeOptions): Promise<Proposed<unknown>> =>
    this.#guard(this.#current.propose(command, call), call)

  async #close(options?: CloseOptions): Promise<void> {
    // Close the replica as well as the lifecycle, so that the replica rejects new calls at once and transfers leadership itself.
    try {
      await Promise.all([this.#current.close(options), this.#parts.lifecycle.close({})])
    } finally {
      await this.replica.closed
    }
  }

  #setUp(key: unknown, setup: (replica: Replica) => void): void {
    setup(this.#current)
    this.#setups.set(key, setup)
  }

  #subscribe(register: (replica: Replica) => Disposable): Disposable {
    let subscription: Disposable | undefined
    this.#setUp(register, (replica) => (subscription = register(replica)))
    return {
      [Symbol.dispose]: () => {
        this.#setups.delete(register)
        subscription?.[Symbol.dispose]()
      },
    }
  }

  async *#events(options: EventStreamOptions = {}): AsyncGenerator<ReplicaEvent> {
    for (let done: Replica | null = null; options.signal?.aborted !== true;) {
      const replica: Replica = this.#current
      if (replica !== done) yield* replica.events(options)
      else if (this.#parts.lifecycle.reopensAfter(await replica.closed)) await Promise.race([pause(), this.#parts.lifecycle.superseded])
      else return
      done = replica
    }
  }

  async #waitFor(condition: WaitCondition, call: CallOptions = {}): Promise<void> {
    const untilMs = Math.min(call.untilMs ?? Infinity, performance.now() + (call.timeoutMs ?? Infinity))
    for (let options = call; ; options = { ...call, untilMs }) {
      try {
        return await this.#guard(this.#current.waitFor(condition, options), options)
      } catch (error) {
        if (!(error instanceof BalsaError && error.code === 'NO_LEADER')) throw error
      }
      await pause()
    }
  }

  /** Translates STOPPED: into a retryable error if the member will reopen, otherwise into one that names the fatal cause. */
  #guard<Value>(call: Promise<Value>, options?: CallOptions): Promise<Value> {
    return call.catch((error: unknown) => {
      if (!(error instanceof BalsaError) || error.code !== 'STOPPED' || !(error.cause instanceof BalsaError)) throw error
      const cause = this.#fatal ?? error.cause
      if (!this.#parts.lifecycle.reopensAfter(cause)) {
        const fatal = this.#fatal ?? this.#parts.lifecycle.withAdvice(cause)
        throw new BalsaError('STOPPED', `this replica has stopped: ${fatal.message}`, { cause: fatal, hint: fatal.hint ?? error.hint })
      }
      const code = performance.now() >= (options?.untilMs ?? Infinity) ? 'DEADLINE' : 'NO_LEADER'
      throw new BalsaError(options?.signal?.aborted === true ? 'ABORTED' : code, 'this member is repairing its storage', { cause })
    })
  }
}

const pause = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, POLL_MS))

/** Returns an object that has the properties of `own`, and forwards all other methods and getters to the current replica. */
function delegate<Own extends object>(current: () => Replica, own: Own): Replica & Own {
  const prototype = Object.create(Replica.prototype) as object
  for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(Replica.prototype))) {
    if (name === 'constructor') continue
    const descriptor =
      typeof value === 'function'
        ? {
            writable: true,
            value: (...args: unknown[]): unknown => Reflect.apply(value as (...args: unknown[]) => unknown, current(), args),
          }
        : { get: (): unknown => Reflect.get(current(), name) }
    Object.defineProperty(prototype, name, { ...descriptor, configurable: true })
  }
  for (const key of [RECOVERY, CONNECTED, PENDING_BYTES] as const) Object.defineProperty(prototype, key, { get: () => current()[key] })
  return Object.assign(Object.create(prototype) as Replica, own)
}
