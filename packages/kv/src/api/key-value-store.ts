import type { Coordination } from '../libraries/coordination/types.js'
import type {
  AppendResult,
  BytesLike,
  CallOptions,
  CompactResult,
  CompareAndPutResult,
  CompareOptions,
  DeleteOptions,
  DeleteResult,
  EntriesOptions,
  GetOptions,
  GrantedLease,
  GrantOptions,
  KeyValue,
  LeaseInfo,
  LeaseInfoOptions,
  PutOptions,
  PutResult,
  PutResultWithPrevious,
  RangeOptions,
  RangePage,
  ReadOptions,
  RevokedLease,
  Selection,
  Transaction,
  TransactionResult,
  WatchEvent,
  WatchOptions,
  WriteOptions,
} from './store-types.js'

/**
 * The key-value store. It is the same over a network (`connect`) and inside a process (`openStore`).
 *
 * A write is applied exactly once despite retries, and resolves when a majority has it on disk. One store's calls on a key take
 * effect in call order, so a read sees the store's earlier writes, awaited or not. Except over the etcd API, plain writes also keep
 * their order across keys, until one is stuck behind the updates of a busy key. Even then, the writes of one synchronous run of code
 * keep it, and with `strictOrder` all do.
 *
 * Calls reject with a BalsaError. Its `family` is `refused` if the call had no effect, and `unknown` if a write may have been applied.
 * Any call can reject with INVALID, TOO_LARGE, OVERLOADED, DEADLINE, ABORTED, STOPPED, CLUSTER_MISMATCH, UNAUTHENTICATED or
 * PERMISSION_DENIED. Writes can also reject with NO_SPACE, SESSION_LIMIT or OUTCOME_UNKNOWN.
 */
export interface KeyValueStore extends Coordination, AsyncDisposable {
  /**
   * Reads a key, linearizably by default. Returns null if it does not exist.
   * @throws COMPACTED or FUTURE_REVISION with `revision`; TOO_STALE or LEASES_OFF with `consistency`.
   * @example
   * const name = (await store.get('app/name'))?.text()
   */
  get(key: BytesLike, options?: GetOptions): Promise<KeyValue | null>
  /**
   * Reads one page of keys, about 1 MiB at most, at one revision. Use {@link KeyValueStore.entries} to read all of them.
   * @throws COMPACTED, FUTURE_REVISION; TOO_LARGE if a range that is not sorted by key exceeds one page.
   * @example
   * const { entries, more } = await store.range({ prefix: 'app/' }, { limit: 10 })
   */
  range(selection: Selection, options?: RangeOptions): Promise<RangePage>
  /**
   * Iterates over all selected keys at one revision, fetching pages as needed.
   * @throws COMPACTED if that revision is compacted during the iteration.
   * @example
   * for await (const entry of store.entries({ prefix: 'app/' })) console.log(entry.keyText(), entry.text())
   */
  entries(selection: Selection, options?: EntriesOptions): AsyncIterable<KeyValue>
  /** Creates or replaces a key, and returns its previous entry. */
  put(key: BytesLike, value: BytesLike, options: PutOptions & { readonly previous: true }): Promise<PutResultWithPrevious>
  /**
   * Creates or replaces a key.
   * @throws COMPARE_FAILED, FENCED, LEASE_NOT_FOUND or KEY_NOT_FOUND, depending on the options.
   * @example
   * await store.put('session/42', 'ann', { ttlMs: 60_000 })
   */
  put(key: BytesLike, value: BytesLike, options?: PutOptions): Promise<PutResult>
  /**
   * Appends to a value, and creates the key if it does not exist.
   * @throws TOO_LARGE if the value would exceed 1.5 MiB; FENCED.
   * @example
   * await store.append('log', 'started;')
   */
  append(key: BytesLike, value: BytesLike, options?: WriteOptions): Promise<AppendResult>
  /**
   * Deletes a key or a range atomically. A missing key is not an error.
   * @throws TOO_LARGE if the range is too large for one command; FENCED.
   * @example
   * const { count } = await store.delete({ prefix: 'cache/' })
   */
  delete(selection: Selection, options?: DeleteOptions): Promise<DeleteResult>
  /**
   * Compare-and-swap. A failed comparison returns `succeeded: false`.
   * @throws INVALID if `expected` has no condition.
   * @example
   * const { succeeded } = await store.compareAndPut('state', { value: 'idle' }, 'busy')
   */
  compareAndPut(key: BytesLike, expected: CompareOptions, value: BytesLike, options?: CallOptions): Promise<CompareAndPutResult>
  /**
   * Runs a transaction atomically. One without writes is a linearizable read and does not enter the log.
   * @throws TOO_MANY_OPERATIONS, DUPLICATE_KEY, KEY_NOT_FOUND, LEASE_NOT_FOUND, COMPACTED, FUTURE_REVISION; TOO_LARGE if the response
   * might exceed 1.5 MiB; OUTCOME_UNKNOWN if it was applied but its lost response was too large to replay.
   * @example
   * await store.transaction({ compare: [{ key: 'a', value: '1' }], success: [{ type: 'delete', key: 'a' }] })
   */
  transaction(transaction: Transaction, options?: CallOptions): Promise<TransactionResult>
  /**
   * Discards the history before a revision.
   * @throws COMPACTED if it is already compacted; FUTURE_REVISION.
   * @example
   * await store.compact(revision)
   */
  compact(revision: number, options?: CallOptions): Promise<CompactResult>
  /**
   * Creates a lease. It expires, with its keys, no earlier than `ttlMs` after its last renewal.
   * @throws LEASE_EXISTS if `id` is in use.
   * @example
   * const { id } = await store.grantLease(30_000)
   */
  grantLease(ttlMs: number, options?: GrantOptions): Promise<GrantedLease>
  /**
   * Revokes a lease and deletes its keys.
   * @throws LEASE_NOT_FOUND.
   * @example
   * await store.revokeLease(id)
   */
  revokeLease(id: bigint, options?: CallOptions): Promise<RevokedLease>
  /**
   * Renews a lease once. {@link Coordination.lease} does this automatically.
   * @throws LEASE_NOT_FOUND.
   * @example
   * await store.keepLeaseAlive(id)
   */
  keepLeaseAlive(id: bigint, options?: CallOptions): Promise<GrantedLease>
  /**
   * Describes a lease. Returns null if it does not exist.
   * @example
   * const remainingMs = (await store.leaseInfo(id))?.remainingMs
   */
  leaseInfo(id: bigint, options?: LeaseInfoOptions): Promise<LeaseInfo | null>
  /**
   * Returns the ids of all leases.
   * @throws PERMISSION_DENIED unless the user may read every leased key.
   */
  leases(options?: ReadOptions): Promise<readonly bigint[]>
  /**
   * Streams changes in revision order, each exactly once, across reconnects and leader changes. The watch starts with the iteration, and
   * ends when the loop exits or the store closes. It reports every write that this store is asked for after that start. Before you ask
   * another store to write, await `startWatch` instead.
   * @throws COMPACTED if the next event is no longer in the history (read the keys again); OVERLOADED if a client already has 20,000
   * watches; CLUSTER_MISMATCH; ABORTED.
   * @example
   * for await (const event of store.watch({ prefix: 'app/' })) console.log(event.type, event.revision)
   */
  watch(selection: Selection, options?: WatchOptions): AsyncIterable<WatchEvent>
  /**
   * Ends watches, waits for pending calls, and releases leases and locks. New calls reject with STOPPED. Calls still pending after three
   * seconds reject with STOPPED or OUTCOME_UNKNOWN. Safe to call again.
   * @example
   * process.once('SIGTERM', () => store.close())
   */
  close(): Promise<void>
}
