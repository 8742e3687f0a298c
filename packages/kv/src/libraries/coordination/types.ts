import type { BytesLike, CallOptions, Fence, KeyValue, ReadOptions } from '../../api/store-types.js'

/** A lease that renews itself until it is released or lost. */
export interface Lease extends AsyncDisposable {
  /** The lease id. Pass it as the `lease` option of `put`. */
  readonly id: bigint
  /** The granted TTL in ms, at least 1000. */
  readonly ttlMs: number
  /**
   * Aborts before the cluster can expire the lease: 90% of the TTL after the last successful renewal was sent. It also aborts when the
   * lease is released or revoked, and when the store closes. The reason is a BalsaError: LEASE_LOST, or CLUSTER_MISMATCH.
   */
  readonly signal: AbortSignal
  /**
   * How long the lease is certain to last without a renewal; 0 if it is lost. It reads the clock, so it is correct right after a pause
   * of the process, even before the signal has fired. If the wall clock shows that the machine may have been suspended for longer, it
   * is 0 until the cluster has renewed the lease.
   */
  readonly remainingMs: number
  /**
   * Revokes the lease and deletes its keys. Never rejects, and is safe to call again. If the cluster is unreachable, it resolves after
   * three seconds and keeps trying in the background.
   */
  release(): Promise<void>
}

/** Options of {@link Coordination.lock}. */
export interface LockOptions {
  /** How long the lock outlives a crashed holder. Default 10,000; at least 1000. */
  readonly ttlMs?: number
  /** Cancels waiting with ABORTED. It has no effect once the lock is held. */
  readonly signal?: AbortSignal
  /** The total time limit, after which the call rejects with DEADLINE. Default: none. */
  readonly deadlineMs?: number
  /** The time limit for waiting behind other holders, after which it rejects with DEADLINE. 0 does not wait. Default: none. */
  readonly waitMs?: number
  /** The value of the lock's key, such as the holder's name. Default: empty. */
  readonly value?: BytesLike
}

/** A lock that is held. */
export interface Held extends AsyncDisposable {
  /**
   * The holder's key, `NAME/LEASE` with the lease id in hexadecimal, as in etcd's recipes. Write to it only with `keepLease`: a key that
   * loses its lease no longer blocks other clients, and the holder is not notified.
   */
  readonly key: Uint8Array
  /** Increases with every holder. An external resource should reject tokens below the highest that it has seen. */
  readonly fencingToken: number
  /** Pass this to writes. They reject with FENCED once the lock is lost. */
  readonly fence: Fence
  /**
   * Aborts before the lock can expire; the holder must then stop its work. See {@link Lease.signal}. A closing store waits a tenth of the
   * TTL for the release. If that tenth exceeds two seconds, it waits only two, and leaves an unreleased lock to expire.
   */
  readonly signal: AbortSignal
  /** Whether the lock is still certain to be held. See {@link Lease.remainingMs}. */
  readonly isHeld: boolean
  /** Releases the lock. See {@link Lease.release}. */
  release(): Promise<void>
}

/** The handle of a candidate that has won an election. */
export interface Leadership extends Held {
  /**
   * Changes the value that observers see.
   * @throws FENCED if the leadership is lost.
   */
  proclaim(value: BytesLike, options?: CallOptions): Promise<void>
  /** The same as `release`. */
  resign(): Promise<void>
}

/** Options of {@link Election.campaign}. */
export interface CampaignOptions extends Omit<LockOptions, 'value'> {}

/** A leader election. Candidates become leader in their order of arrival. */
export interface Election {
  /**
   * Resolves when this candidate is the leader. Observers see `value`.
   * @throws ABORTED, DEADLINE, CLUSTER_MISMATCH.
   * @example
   * await using leadership = await store.election('mailer').campaign(hostname())
   */
  campaign(value: BytesLike, options?: CampaignOptions): Promise<Leadership>
  /** Returns the current leader's entry, or null. Its `createRevision` is the fencing token. */
  leader(options?: ReadOptions): Promise<KeyValue | null>
  /**
   * Yields the current leader (or null), and again after each change. It waits through outages, and ends when the signal aborts or the
   * store closes.
   * @throws CLUSTER_MISMATCH.
   * @example
   * for await (const leader of store.election('mailer').observe()) console.log(leader?.text())
   */
  observe(options?: { readonly signal?: AbortSignal }): AsyncIterable<KeyValue | null>
}

/** The argument of the function that `lead` runs. */
export interface Lead extends Pick<Leadership, 'fence' | 'fencingToken' | 'isHeld' | 'key' | 'proclaim'> {
  /**
   * Aborts when the leadership is about to be lost, or the caller's signal aborts. No other candidate leads until the function returns
   * or the lease ends.
   */
  readonly signal: AbortSignal
}

/** Options of {@link Coordination.lead}. */
export interface LeadOptions {
  /** How long the leadership outlives a crashed leader, in ms. Default 10,000; at least 1000. */
  readonly ttlMs?: number
  /** Stops leading: the function's signal aborts, and the next candidate takes over as soon as the function returns. */
  readonly signal?: AbortSignal
  /** The value that observers see. Default: empty. */
  readonly value?: BytesLike
}

/** Leases, locks and elections of a store. */
export interface Coordination {
  /**
   * Creates a lease that renews itself.
   * @throws INVALID unless `ttlMs` is a positive integer.
   * @example
   * const lease = await store.lease(10_000)
   * await store.put('present/me', '', { lease: lease.id })
   */
  lease(ttlMs: number, options?: CallOptions): Promise<Lease>
  /**
   * Acquires a distributed lock, in order of arrival. A holder that is paused or partitioned for too long loses the lock, so watch its
   * signal and pass its fence to writes.
   * @throws ABORTED, DEADLINE, CLUSTER_MISMATCH, PERMISSION_DENIED, NO_SPACE.
   * @example
   * await using held = await store.lock('reports')
   * await store.put('report', text, { fence: held.fence })
   */
  lock(name: BytesLike, options?: LockOptions): Promise<Held>
  /**
   * Returns a handle to an election, without contacting the cluster. To run code as the leader, use {@link Coordination.lead}.
   * @example
   * const leader = await store.election('mailer').leader()
   */
  election(name: BytesLike): Election
  /**
   * Runs `body` whenever this process is the leader, and campaigns again if the leadership is lost. If `body` returns while leading,
   * this resigns and returns its result. It returns undefined if the signal aborts or the store closes while it waits.
   * @throws What `body` throws while leading, except the abort error of its signal; CLUSTER_MISMATCH.
   * @example
   * await store.lead('mailer', ({ signal, fence }) => sendMails(signal, fence))
   */
  lead<Result>(name: BytesLike, body: (lead: Lead) => Promise<Result>, options?: LeadOptions): Promise<Result | undefined>
}
