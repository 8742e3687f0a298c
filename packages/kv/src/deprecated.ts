/** Names that earlier releases exported. They keep working, but are not supported: see docs/api.md. */
export type {
  /** @deprecated Internal. */ Attempt,
  /** @deprecated Internal. */ AttemptHandlers,
  /** @deprecated Internal. */ BackendListener,
  /** @deprecated Internal. */ StoreAnswer,
  /** @deprecated Internal. */ StoreBackend,
  /** @deprecated Internal. */ StoreRequest,
  /** @deprecated Internal. */ WatchAttempt,
  /** @deprecated Internal. */ WatchHandlers,
} from './api/calls/backend.js'
export {
  /** @deprecated Internal. */ refusalError,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ prefixRange,
  /** @deprecated Internal. */ restOf,
  /** @deprecated Internal. */ toKeyRange,
} from './api/calls/selection.js'
export {
  /** @deprecated Internal. */ SessionStore,
  /** @deprecated Internal. */ type SessionStoreOptions,
} from './store/session-store.js'
export {
  /** @deprecated Internal. */ toTxn,
} from './api/calls/transactions.js'
export {
  /** @deprecated Internal. */ type CoordinationEnvironment,
  /** @deprecated Internal. */ Coordinator,
} from './libraries/coordination/index.js'
export {
  /** @deprecated Internal. */ DirectChannel,
  /** @deprecated Internal. */ type EmbeddedReplica,
  /** @deprecated Internal. */ EmbeddedStore,
  /** @deprecated Internal. */ type EmbeddedStoreOptions,
} from './store/embedded-store.js'
export {
  /** @deprecated Internal. */ type Cut,
} from './api/store-types.js'
export {
  /** @deprecated Internal. */ LocalBackend,
  /** @deprecated Internal. */ type LocalChannel,
  /** @deprecated Internal. */ type LocalMember,
} from './store/local-backend.js'
export {
  /** @deprecated Internal. */ type Access,
  /** @deprecated Internal. */ ACCESSES,
  /** @deprecated Internal. */ type AuthChange,
  /** @deprecated Internal. */ type AuthState,
  /** @deprecated Internal. */ isRoot,
  /** @deprecated Internal. */ type Permission,
  /** @deprecated Internal. */ type Role,
  /** @deprecated Internal. */ ROOT,
  /** @deprecated Internal. */ type User,
} from '@balsa/machine/internal'
export type {
  /** @deprecated Internal. */ Authorizer,
  /** @deprecated Internal. */ Principal,
} from '@balsa/machine/internal'
export type {
  /** @deprecated Internal. */ Guard,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ type Backend,
  /** @deprecated Internal. */ type BackendDisk,
  /** @deprecated Internal. */ type BackendReplacement,
  /** @deprecated Internal. */ type BackendSnapshot,
  /** @deprecated Internal. */ type BackendTransfer,
  /** @deprecated Internal. */ type CountedKeys,
  /** @deprecated Internal. */ MAX_TABLE_KEY_BYTES,
  /** @deprecated Internal. */ MAX_TABLE_VALUE_BYTES,
  /** @deprecated Internal. */ type OpenBatch,
  /** @deprecated Internal. */ perTable,
  /** @deprecated Internal. */ type Table,
  /** @deprecated Internal. */ type TableEntry,
  /** @deprecated Internal. */ type TableRange,
  /** @deprecated Internal. */ type TableReader,
  /** @deprecated Internal. */ TABLES,
  /** @deprecated Internal. */ type WriteBatch,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ bytesEqual,
  /** @deprecated Internal. */ type ByteString,
  /** @deprecated Internal. */ compareBytes,
  /** @deprecated Internal. */ keyFromString,
  /** @deprecated Internal. */ keyToString,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ MemoryBackend,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ OrderedMap,
  /** @deprecated Internal. */ type OrderedMapEntry,
  /** @deprecated Internal. */ type OrderedMapReader,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ Page,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ demandEntry,
  /** @deprecated Internal. */ ReaderSnapshot,
  /** @deprecated Internal. */ ReadThrough,
} from '@balsa/machine/internal'
export type {
  /** @deprecated Internal. */ HashMark,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ type ImportedChange,
  /** @deprecated Internal. */ type ImportedState,
  /** @deprecated Internal. */ importState,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ KvStateMachine,
  /** @deprecated Internal. */ type KvStateMachineOptions,
  /** @deprecated Internal. */ type LongCommands,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ LeaderDuty,
  /** @deprecated Internal. */ type LeaderDutyOptions,
  /** @deprecated Internal. */ type LeaderDutyReplica,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ storedClusterVersion,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ Upkeep,
  /** @deprecated Internal. */ type UpkeepCluster,
  /** @deprecated Internal. */ type UpkeepMachine,
  /** @deprecated Internal. */ type UpkeepReplica,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ type RebaseOptions,
  /** @deprecated Internal. */ rebaseSnapshot,
  /** @deprecated Internal. */ recoveryCommands,
  /** @deprecated Internal. */ type RevisionBump,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ readSnapshotHead,
  /** @deprecated Internal. */ SNAPSHOT_HEAD_BYTES,
  /** @deprecated Internal. */ type SnapshotHead,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ clientAnswer,
  /** @deprecated Internal. */ inSlices,
  /** @deprecated Internal. */ outcomeBytes,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ featureUnavailable,
  /** @deprecated Internal. */ MAX_CLUSTER_VERSION,
  /** @deprecated Internal. */ MIN_CLUSTER_VERSION,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ type AdvanceCommand,
  /** @deprecated Internal. */ type AlarmCommand,
  /** @deprecated Internal. */ type AuthCommand,
  /** @deprecated Internal. */ type BumpRevisionCommand,
  /** @deprecated Internal. */ type Command,
  /** @deprecated Internal. */ type CompactCommand,
  /** @deprecated Internal. */ type CompareAndPutCommand,
  /** @deprecated Internal. */ decodeCommand,
  /** @deprecated Internal. */ decodeOrStop,
  /** @deprecated Internal. */ type DeleteCommand,
  /** @deprecated Internal. */ encodeCommand,
  /** @deprecated Internal. */ type EpochCommand,
  /** @deprecated Internal. */ type Expected,
  /** @deprecated Internal. */ type IncrementCommand,
  /** @deprecated Internal. */ isWrite,
  /** @deprecated Internal. */ type KeyWriteCommand,
  /** @deprecated Internal. */ type LeaseCommand,
  /** @deprecated Internal. */ type LeaseGrantCommand,
  /** @deprecated Internal. */ type ModelCommand,
  /** @deprecated Internal. */ type OpenSessionCommand,
  /** @deprecated Internal. */ payloadBytes,
  /** @deprecated Internal. */ type PutCommand,
  /** @deprecated Internal. */ refusalOf,
  /** @deprecated Internal. */ requiredVersion,
  /** @deprecated Internal. */ type SessionCommand,
  /** @deprecated Internal. */ type SpaceCommand,
  /** @deprecated Internal. */ type TxnCommand,
  /** @deprecated Internal. */ type WriteCommand,
  /** @deprecated Internal. */ type WriteStamp,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ parseCounter,
} from '@balsa/machine/internal'
export type {
  /** @deprecated Internal. */ AnswerOf,
  /** @deprecated Internal. */ GetAnswer,
  /** @deprecated Internal. */ GetQuery,
  /** @deprecated Internal. */ KvAnswer,
  /** @deprecated Internal. */ KvQuery,
  /** @deprecated Internal. */ KvStats,
  /** @deprecated Internal. */ LeaseAnswer,
  /** @deprecated Internal. */ LeaseQuery,
  /** @deprecated Internal. */ LeasesAnswer,
  /** @deprecated Internal. */ LeasesQuery,
  /** @deprecated Internal. */ QueryCaller,
  /** @deprecated Internal. */ RangeAnswer,
  /** @deprecated Internal. */ RangeQuery,
  /** @deprecated Internal. */ ScanAnswer,
  /** @deprecated Internal. */ ScanQuery,
  /** @deprecated Internal. */ StatsQuery,
  /** @deprecated Internal. */ TxnAnswer,
  /** @deprecated Internal. */ TxnQuery,
  /** @deprecated Internal. */ TxnReading,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ CLIENT_NONCE_BYTES,
  /** @deprecated Internal. */ COUNTED_KEY_BYTES,
  /** @deprecated Internal. */ DEFAULT_HISTORY_BYTES,
  /** @deprecated Internal. */ DEFAULT_TXN_OPERATIONS,
  /** @deprecated Internal. */ ENTRY_HEAP_BYTES,
  /** @deprecated Internal. */ LARGE_REQUEST_BYTES,
  /** @deprecated Internal. */ LARGE_TXN_ANSWER_BYTES,
  /** @deprecated Internal. */ LARGE_TXN_OPERATIONS,
  /** @deprecated Internal. */ LEASE_BYTES_ENDED_PER_COMMAND,
  /** @deprecated Internal. */ LEASE_GRACE_MS,
  /** @deprecated Internal. */ LEASE_KEYS_ENDED_PER_COMMAND,
  /** @deprecated Internal. */ LEASES_ENDED_PER_COMMAND,
  /** @deprecated Internal. */ MAX_BUMPED_REVISION,
  /** @deprecated Internal. */ MAX_COMMAND_BYTES,
  /** @deprecated Internal. */ MAX_DELETED_BYTES,
  /** @deprecated Internal. */ MAX_DELETED_KEYS,
  /** @deprecated Internal. */ MAX_GUARDED_LEASE_KEYS,
  /** @deprecated Internal. */ MAX_HISTORY_BYTES,
  /** @deprecated Internal. */ MAX_HISTORY_REVISIONS,
  /** @deprecated Internal. */ MAX_KEPT_ANSWER_BYTES,
  /** @deprecated Internal. */ MAX_KEPT_RESPONSE_BYTES,
  /** @deprecated Internal. */ MAX_LEASE_PAGE,
  /** @deprecated Internal. */ MAX_LEASE_TTL_MS,
  /** @deprecated Internal. */ MAX_PAGE_BYTES,
  /** @deprecated Internal. */ MAX_READING_BYTES,
  /** @deprecated Internal. */ MAX_RESULTS,
  /** @deprecated Internal. */ MAX_SEEN_BYTES,
  /** @deprecated Internal. */ MAX_SESSION_RESULTS,
  /** @deprecated Internal. */ MAX_SESSION_TTL_MS,
  /** @deprecated Internal. */ MAX_SESSIONS,
  /** @deprecated Internal. */ MAX_SORT_BYTES,
  /** @deprecated Internal. */ MAX_TXN_ANSWER_BYTES,
  /** @deprecated Internal. */ MAX_TXN_DEPTH,
  /** @deprecated Internal. */ MAX_TXN_OPERATIONS,
  /** @deprecated Internal. */ MAX_VALUE_BYTES,
  /** @deprecated Internal. */ MAX_WRITE_SORT_BYTES,
  /** @deprecated Internal. */ MIN_LEASE_TTL_MS,
  /** @deprecated Internal. */ MIN_SESSION_TTL_MS,
  /** @deprecated Internal. */ OVERRUN_HISTORY_BYTES,
  /** @deprecated Internal. */ SEEN_KEY_BYTES,
  /** @deprecated Internal. */ SWEPT_BLOCKS_PER_ADVANCE,
  /** @deprecated Internal. */ SWEPT_BLOCKS_PER_COMMAND,
  /** @deprecated Internal. */ SWEPT_BYTES_AT_ONCE,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ type CommandResult,
  /** @deprecated Internal. */ hashResult,
  /** @deprecated Internal. */ keptResult,
  /** @deprecated Internal. */ readMetadata,
  /** @deprecated Internal. */ readResult,
  /** @deprecated Internal. */ REFUSAL_CODES,
  /** @deprecated Internal. */ type RefusalCode,
  /** @deprecated Internal. */ responseBytesOf,
  /** @deprecated Internal. */ writeMetadata,
  /** @deprecated Internal. */ writeResult,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ saysFull,
} from '@balsa/machine/internal'
export type {
  /** @deprecated Internal. */ Epoch,
  /** @deprecated Internal. */ HistoryPosition,
  /** @deprecated Internal. */ HistoryVerdict,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ type OperationOutcome,
  /** @deprecated Internal. */ type TxnOutcome,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ behindKey,
  /** @deprecated Internal. */ behindLease,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ boundsOf,
  /** @deprecated Internal. */ type KeyRange,
  /** @deprecated Internal. */ PLAIN_RANGE,
  /** @deprecated Internal. */ type RangeRequest,
  /** @deprecated Internal. */ type RangeResult,
  /** @deprecated Internal. */ SORT_TARGETS,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ type KeyEntry,
  /** @deprecated Internal. */ type KeyRecord,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ behindPrefix,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ type AppendOperation,
  /** @deprecated Internal. */ canWrite,
  /** @deprecated Internal. */ type Compare,
  /** @deprecated Internal. */ COMPARE_RESULTS,
  /** @deprecated Internal. */ type CompareResult,
  /** @deprecated Internal. */ type DeleteOperation,
  /** @deprecated Internal. */ keyRefusal,
  /** @deprecated Internal. */ listRefusal,
  /** @deprecated Internal. */ type PutOperation,
  /** @deprecated Internal. */ rangeRefusal,
  /** @deprecated Internal. */ type Refusal,
  /** @deprecated Internal. */ type Txn,
  /** @deprecated Internal. */ txnBytes,
  /** @deprecated Internal. */ type TxnOperation,
  /** @deprecated Internal. */ txnRefusal,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ type AdminAnswer,
  /** @deprecated Internal. */ type AdminRequest,
  /** @deprecated Internal. */ CLIENT_PROTOCOL,
  /** @deprecated Internal. */ type ClientQuery,
  /** @deprecated Internal. */ type ClientQueryAnswer,
  /** @deprecated Internal. */ type ClientRequest,
  /** @deprecated Internal. */ type ClusterInfo,
  /** @deprecated Internal. */ containsCheckpoint,
  /** @deprecated Internal. */ type Credentials,
  /** @deprecated Internal. */ type DecodedRequest,
  /** @deprecated Internal. */ decodeRequest,
  /** @deprecated Internal. */ decodeResponse,
  /** @deprecated Internal. */ type EpochId,
  /** @deprecated Internal. */ errorFromWire,
  /** @deprecated Internal. */ type HistoryCheckpoint,
  /** @deprecated Internal. */ HistoryResponder,
  /** @deprecated Internal. */ type HistorySource,
  /** @deprecated Internal. */ type LeaderRequest,
  /** @deprecated Internal. */ MAX_CLIENT_FRAME_BYTES,
  /** @deprecated Internal. */ MAX_MEMBER_FRAME_BYTES,
  /** @deprecated Internal. */ type ReadMode,
  /** @deprecated Internal. */ requestIdOf,
  /** @deprecated Internal. */ RequestType,
  /** @deprecated Internal. */ ResponseType,
  /** @deprecated Internal. */ type ServerResponse,
  /** @deprecated Internal. */ type WatchedEvents,
  /** @deprecated Internal. */ type Welcome,
  /** @deprecated Internal. */ wireError,
  /** @deprecated Internal. */ type WireError,
  /** @deprecated Internal. */ writeRequest,
  /** @deprecated Internal. */ type WriteRequest,
  /** @deprecated Internal. */ writeResponse,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ Scheduler,
  /** @deprecated Internal. */ type SchedulerClock,
  /** @deprecated Internal. */ type WorkClass,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ PULL_BYTES,
  /** @deprecated Internal. */ TURN_BYTES,
  /** @deprecated Internal. */ Turns,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ type WatchConnection,
  /** @deprecated Internal. */ type WatchService,
  /** @deprecated Internal. */ WatchStreams,
} from '@balsa/machine/internal'
export {
  /** @deprecated Internal. */ deliveredBytes,
  /** @deprecated Internal. */ EventJournal,
  /** @deprecated Internal. */ type GuardedWatcher,
  /** @deprecated Internal. */ type KeyValueRecord,
  /** @deprecated Internal. */ type StoreEvent,
  /** @deprecated Internal. */ type WatchDelivery,
  /** @deprecated Internal. */ type Watcher,
  /** @deprecated Internal. */ type Watches,
  /** @deprecated Internal. */ WatchHub,
  /** @deprecated Internal. */ type WatchHubOptions,
  /** @deprecated Internal. */ type WatchLimits,
  /** @deprecated Internal. */ type WatchRequest,
  /** @deprecated Internal. */ type WatchSource,
} from '@balsa/machine/internal'
