import { BalsaError } from '@balsa/raft'
import { checkCall } from '../../api/calls/call-options.js'
import type { BytesLike, CallOptions, Fence, KeyValue, ReadOptions } from '../../api/store-types.js'
import { forLibrary } from '../../api/calls/watch-limit.js'
import type { CoordinationEnvironment } from './environment.js'
import { KeptLease, TRANSIENT } from './kept-lease.js'
import { firstContender, isContender, PAGE_KEYS, type QueueEntry, queuePrefix, untilDeleted, waitInQueue } from './queue.js'
import type { CampaignOptions, Coordination, Election, Held, Lead, Leadership, LeadOptions, Lease, LockOptions } from './types.js'
import { Waiting } from '../../api/calls/waiting.js'

/** The maximum depth to which `cause` is followed, because an application's errors may form a cycle. */
const MAX_CAUSES = 10
const WATCH_AGAIN_MS = 200
/** The delay before a holder watches its key; most locks are released sooner. The watch replays from the key's revision. */
const WATCH_AFTER_MS = 100

export class Coordinator implements Coordination {
  readonly #environment: CoordinationEnvironment

  constructor(environment: Omit<CoordinationEnvironment, 'leases' | 'isClosing'>) {
    const { store, commands, clock, random, suspensions, backend, lockLedger } = environment
    this.#environment = { store, commands, clock, random, suspensions, backend, lockLedger, leases: new Set(), isClosing: false }
  }

  /** Releases all leases and locks of a closing store. `idle` resolves when no write is in flight. */
  async close(idle: () => Promise<void>): Promise<void> {
    const { leases } = this.#environment
    this.#environment.isClosing = true
    // Repeat, because grants that were in flight may have added leases.
    do {
      const ended = idle()
      await Promise.all([ended, ...[...leases].map((lease) => lease.close(ended))])
    } while (leases.size > 0)
  }

  /** Renews all leases now, so that their holders soon learn whether the cluster still has them. */
  renewLeases(): void {
    for (const lease of this.#environment.leases) lease.renewNow?.()
  }

  /** Ends all leases, locks and leaderships with this reason. */
  fail(reason: BalsaError): void {
    for (const lease of [...this.#environment.leases]) lease.abort?.(reason)
  }

  lease(ttlMs: number, options: CallOptions = {}): Promise<Lease> {
    return KeptLease.grant(this.#environment, ttlMs, options)
  }

  async lock(name: BytesLike, options: LockOptions = {}): Promise<Held> {
    checkCall('lock', options)
    return new HeldPlace(this.#environment, await waitInQueue(this.#environment, queuePrefix(name), options))
  }

  election(name: BytesLike): Election {
    return new QueueElection(this.#environment, queuePrefix(name))
  }

  async lead<Result>(name: BytesLike, body: (lead: Lead) => Promise<Result>, options: LeadOptions = {}): Promise<Result | undefined> {
    checkCall('lead', options)
    // Validate `body` now instead of at its first call, because the election may be won days later.
    if (typeof body !== 'function') throw new BalsaError('INVALID', 'lead: the second argument must be the function to run while leading')
    const { signal, value = '', ttlMs } = options
    const environment = this.#environment
    requireOpen(environment)
    const prefix = queuePrefix(name)
    for (;;) {
      let leadership: HeldPlace
      try {
        leadership = new HeldPlace(environment, await waitInQueue(environment, prefix, { value, signal, ttlMs }))
      } catch (error) {
        if (isWantedEnd(environment, signal, error)) return undefined
        throw error
      }
      const waiting = new Waiting(environment.clock, 'leading', { signal })
      waiting.endWith(leadership.signal)
      try {
        const result = await body(leadOf(leadership, waiting.signal))
        if (signal?.aborted === true || environment.isClosing || (await leadership.hasLasted())) return result
      } catch (error) {
        // FENCED may mean that our key was deleted before the watch noticed, or may concern another lock. Read the key to find out.
        if (error instanceof BalsaError && error.code === 'FENCED') await leadership.checkKey(waiting.signal).catch(() => undefined)
        if (!isAbort(error, waiting.signal) && (await leadership.hasLasted())) throw error
        // The body was aborted, or it failed after the leadership was lost: ignore the error.
      } finally {
        waiting.close()
        await leadership.release()
      }
      if (signal?.aborted === true || environment.isClosing) return undefined
    }
  }
}

/** Throws STOPPED if the store is closing. A running `lead` or `observe` ends quietly on close, but a new call must throw. */
function requireOpen({ isClosing }: CoordinationEnvironment): void {
  if (isClosing) throw new BalsaError('STOPPED', 'the store is closed')
}

function isWantedEnd({ isClosing }: CoordinationEnvironment, signal: AbortSignal | undefined, error: unknown): boolean {
  if (!(error instanceof BalsaError)) return false
  return (signal?.aborted === true && error.code === 'ABORTED') || (isClosing && error.code === 'STOPPED')
}

/** Whether the error is the signal's reason or was caused by it. A write with an unknown outcome wraps the reason twice. */
function isAbort(error: unknown, { aborted, reason }: AbortSignal): boolean {
  let cause = error
  for (let step = 0; aborted && step < MAX_CAUSES; step++) {
    if (cause === reason) return true
    if (!(cause instanceof Error)) return false
    cause = cause.cause
  }
  return false
}

function leadOf(leadership: Leadership, signal: AbortSignal): Lead {
  return {
    signal,
    key: leadership.key,
    fence: leadership.fence,
    fencingToken: leadership.fencingToken,
    get isHeld() {
      return leadership.isHeld
    },
    proclaim: (value, options) => leadership.proclaim(value, options),
  }
}

class HeldPlace implements Leadership {
  /** The key as the application sees it: a namespace strips its prefix. Internal code uses `fence.key`, the full key. */
  readonly key: Uint8Array
  readonly fencingToken: number
  readonly fence: Fence
  readonly #environment: CoordinationEnvironment
  readonly #lease: KeptLease
  /** What `isHeld` last returned. */
  #wasHeld = true

  constructor(environment: CoordinationEnvironment, { key, createRevision, lease }: QueueEntry) {
    this.#environment = environment
    this.#lease = lease
    this.key = key
    this.fencingToken = createRevision
    this.fence = { key, createRevision }
    lease.whenHeldFor(WATCH_AFTER_MS, () => void this.#watchOwnKey())
  }

  get signal(): AbortSignal {
    return this.#lease.signal
  }

  get isHeld(): boolean {
    this.#wasHeld = this.#lease.remainingMs > 0
    return this.#wasHeld
  }

  /** Whether the place is held, and its holder cannot have stopped its work because `isHeld` was false after a suspension. */
  async hasLasted(): Promise<boolean> {
    return this.#wasHeld && this.#lease.confirm()
  }

  release(): Promise<void> {
    return this.#lease.release()
  }

  resign(): Promise<void> {
    return this.release()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.release()
  }

  async proclaim(value: BytesLike, options: CallOptions = {}): Promise<void> {
    await this.#environment.store.put(this.fence.key, value, { ...options, lease: this.#lease.id, fence: this.fence })
  }

  /** Marks the lock as lost if its key is gone. Returns the revision of the read. */
  async checkKey(signal: AbortSignal): Promise<number> {
    const now = await this.#environment.store.range(this.fence.key, { signal, keysOnly: true, deadlineMs: Number.POSITIVE_INFINITY })
    if (now.entries[0]?.createRevision !== this.fencingToken) this.#lease.lose('the key was deleted')
    return now.revision
  }

  /** Watches the lock's key, so that the holder soon learns if an operator breaks the lock by deleting it. */
  async #watchOwnKey(): Promise<void> {
    const { signal } = this
    const waiting = new Waiting(this.#environment.clock, 'holding', { signal })
    // Watch from the key's creation. If that revision is compacted, `untilDeleted` returns, and the next watch starts at `checkKey`'s read.
    for (let revision = this.fencingToken; !signal.aborted;) {
      try {
        await untilDeleted(this.#environment, this.fence, revision, signal)
        if (!signal.aborted) revision = await this.checkKey(signal)
      } catch (error) {
        // Stop watching after a permanent error. From then on, only the lease's keep-alives detect that the lock is lost.
        if (!(error instanceof BalsaError && TRANSIENT.has(error.code))) break
        await waiting.pause(WATCH_AGAIN_MS)
      }
    }
    waiting.close()
  }
}

interface First {
  readonly leader: KeyValue | null
  readonly revision: number
}

class QueueElection implements Election {
  readonly #environment: CoordinationEnvironment
  readonly #prefix: Uint8Array

  constructor(environment: CoordinationEnvironment, prefix: Uint8Array) {
    this.#environment = environment
    this.#prefix = prefix
  }

  async campaign(value: BytesLike, options: CampaignOptions = {}): Promise<Leadership> {
    checkCall('campaign', options)
    return new HeldPlace(this.#environment, await waitInQueue(this.#environment, this.#prefix, { ...options, value }))
  }

  async leader(options: ReadOptions = {}): Promise<KeyValue | null> {
    checkCall('leader', options)
    return (await this.#first(options)).leader
  }

  async *observe(given: { readonly signal?: AbortSignal } = {}): AsyncGenerator<KeyValue | null, void, undefined> {
    checkCall('observe', given)
    requireOpen(this.#environment)
    const { signal } = given
    const options = signal === undefined ? {} : { signal }
    const { store } = this.#environment
    let isVacant = false
    try {
      for (;;) {
        // Read without a deadline, so that the observer waits through outages as a watch does.
        const { leader, revision } = await this.#first({ ...options, deadlineMs: Number.POSITIVE_INFINITY })
        // Report a vacancy only once: a write to an unrelated key under the election's name also wakes this loop.
        if (leader !== null || !isVacant) yield leader
        isVacant = leader === null
        const watched = leader === null ? { prefix: this.#prefix } : leader.key
        try {
          for await (const event of store.watch(watched, forLibrary({ ...options, fromRevision: revision + 1 }))) {
            if (event.type !== 'put' || leader === null) break
            yield event.entry
          }
        } catch (error) {
          if (!(error instanceof BalsaError && error.code === 'COMPACTED')) throw error
        }
        if (signal?.aborted === true) return
      }
    } catch (error) {
      if (!isWantedEnd(this.#environment, signal, error)) throw error
    }
  }

  async #first(options: ReadOptions): Promise<First> {
    try {
      return await this.#search(options)
    } catch (error) {
      if (!(error instanceof BalsaError && error.code === 'TOO_LARGE')) throw error
    }
    // The values exceed the size limit of a sorted range, so find the leader by keys and read its value separately.
    for (;;) {
      const found = await this.#search(options, true)
      if (found.leader === null) return found
      const { entries, revision } = await this.#environment.store.range(found.leader.key, options)
      const [leader] = entries
      // If the key is still there it is still the oldest, because new keys have higher revisions.
      if (leader?.createRevision === found.leader.createRevision) return { leader, revision }
    }
  }

  async #search(options: ReadOptions, keysOnly = false): Promise<First> {
    for (let bound = 0; ;) {
      const { entries, more, revision } = await this.#environment.store.range(
        { prefix: this.#prefix },
        { ...options, keysOnly, sortBy: 'createRevision', limit: PAGE_KEYS, minCreateRevision: bound },
      )
      const leader = keysOnly
        ? await firstContender(this.#environment, this.#prefix, entries, options)
        : entries.find((entry) => isContender(this.#prefix, entry))
      const last = entries.at(-1)
      if (leader !== undefined || !more || last === undefined) return { leader: leader ?? null, revision }
      bound = last.createRevision + 1
    }
  }
}
