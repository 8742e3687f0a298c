export {
  type Access,
  ACCESSES,
  type AuthChange,
  type AuthState,
  isRoot,
  type Permission,
  type Role,
  ROOT,
  type User,
} from './auth/auth-state.js'
export type { Authorizer, Principal } from './auth/authorizer.js'
export type { Guard } from './auth/guard.js'
export * from './backend/backend.js'
export { type ByteString, bytesEqual, compareBytes, keyFromString, keyToString } from './backend/byte-string.js'
export { MemoryBackend } from './backend/memory-backend.js'
export { Page } from './backend/page.js'
export { demandEntry, ReaderSnapshot, ReadThrough } from './backend/read-through.js'
export { behindPrefix } from './mvcc/table-keys.js'
export { OrderedMap, type OrderedMapEntry, type OrderedMapReader } from './backend/ordered-map.js'
export type {
  Attempt,
  AttemptHandlers,
  BackendListener,
  StoreAnswer,
  StoreBackend,
  StoreRequest,
  WatchAttempt,
  WatchHandlers,
} from './api/calls/backend.js'
export { refusalError } from './api/calls/refusal.js'
export { prefixRange, restOf, toKeyRange } from './api/calls/selection.js'
export { SessionStore, type SessionStoreOptions } from './api/calls/session-store.js'
export { toTxn } from './api/calls/transactions.js'
export { clientAnswer, inSlices, outcomeBytes } from './model/client-answers.js'
export * from './model/command.js'
export * from './api/coordination/index.js'
export type * from './api/daily/types.js'
export * from './api/embedded-store.js'
export { LocalBackend, type LocalChannel, type LocalMember } from './api/local-backend.js'
export type { HashMark } from './machine/hash-marks.js'
export * from './api/key-value-store.js'
export * from './model/kv-queries.js'
export * from './machine/import-state.js'
export * from './machine/kv-state-machine.js'
export * from './model/limits.js'
export { type AlarmKind, type RaisedAlarm, saysFull } from './mvcc/alarms.js'
export type { OperationOutcome, TxnOutcome } from './mvcc/execute-txn.js'
export { behindKey, behindLease } from './mvcc/lease-pages.js'
export {
  boundsOf,
  type KeyRange,
  PLAIN_RANGE,
  type RangeRequest,
  type RangeResult,
  SORT_TARGETS,
  type SortTarget,
} from './mvcc/range.js'
export type { KeyEntry, KeyRecord } from './mvcc/record.js'
export {
  type AppendOperation,
  canWrite,
  type Compare,
  COMPARE_RESULTS,
  type CompareResult,
  type DeleteOperation,
  keyRefusal,
  listRefusal,
  type PutOperation,
  rangeRefusal,
  type Refusal,
  type Txn,
  type TxnOperation,
  txnBytes,
  txnRefusal,
} from './mvcc/txn.js'
export * from './protocol/index.js'
export * from './model/result.js'
export { readSnapshotHead, SNAPSHOT_HEAD_BYTES, type SnapshotHead } from './machine/snapshot-head.js'
export { Scheduler, type SchedulerClock, type WorkClass } from './scheduling/scheduler.js'
export { PULL_BYTES, TURN_BYTES, Turns } from './scheduling/turns.js'
export { type WatchConnection, type WatchService, WatchStreams } from './serving/watch-streams.js'
export * from './machine/maintenance.js'
export * from './watch/index.js'
export { LeaderDuty, type LeaderDutyOptions, type LeaderDutyReplica } from './machine/leader-duty.js'
export { storedClusterVersion } from './machine/machine-tables.js'
export * from './machine/rebase.js'
export { featureUnavailable, MAX_CLUSTER_VERSION, MIN_CLUSTER_VERSION } from './model/cluster-version.js'
export { parseCounter } from './model/counter.js'
export type { Epoch, HistoryPosition, HistoryVerdict } from './mvcc/cluster-state.js'
