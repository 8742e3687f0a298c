export {
  type AlarmDetail,
  type AlarmsView,
  type AppendResult,
  type BytesLike,
  type CallOptions,
  type CampaignOptions,
  type CompareAndPutResult,
  type CompareOptions,
  type Consistency,
  type DeleteResult,
  type Election,
  type GetOptions,
  type Held,
  type KeyMetadata,
  KeyValue,
  type KeyValueStore,
  type Lead,
  type Leadership,
  type LeadOptions,
  type Lease,
  type LockOptions,
  type MemberDetail,
  type MembersView,
  type MemberStatus,
  type PutResult,
  type CompactResult,
  type Condition,
  type DeleteOptions,
  type EntriesOptions,
  type Fence,
  type GrantedLease,
  type GrantOptions,
  type LeaseInfo,
  type LeaseInfoOptions,
  type Operation,
  type OperationResult,
  type PutOptions,
  type PutResultWithPrevious,
  type RangeOptions,
  type RangePage,
  type ReadOptions,
  type RevokedLease,
  type Selection,
  type Transaction,
  type TransactionOutcome,
  type TransactionResult,
  type WatchEvent,
  type WatchOptions,
  type WriteOptions,
  type GetManyOptions,
  type IncrementOptions,
  type JsonEvent,
  type JsonMirror,
  type ConvertingJsonStore,
  type JsonInput,
  type JsonOf,
  type JsonStore,
  type Mirror,
  type MirrorBase,
  type MirrorChange,
  type MirrorOptions,
  keyText,
  type KeyValueJson,
  type Namespace,
  type Store,
  type UpdateOptions,
  type Updater,
} from '@balsa/kv'
export type {
  AddedJob,
  CronOptions,
  Job,
  JobInfo,
  JobOptions,
  Jobs,
  Queue,
  QueueCounts,
  QueueOptions,
  Tick,
  Worker,
  WorkOptions,
} from '@balsa/kv'
export type { Admin, Client, EtcdClient, EtcdStore, Login } from '@balsa/client'
export type { TlsOptions } from '@balsa/host'
export {
  type AppliedCommand,
  BalsaError,
  type ErrorCode,
  type ErrorFamily,
  type MemberId,
  type MembershipChange,
  type ReplicaEvent,
  type ReplicaStatus,
  type StateMachine,
} from '@balsa/raft'
export { Member, type MemberOptions } from '@balsa/server'
export { type TestStore, testStore, type TestStoreOptions } from './test-store/test-store.js'
export { connect, type ConnectOptions } from './connect.js'
export { type OpenReplicaOptions, Replica } from './node-replica.js'
export type { ManagedStore } from './embedded/managed-store.js'
export type { BackupInfo, ManagementOptions, StoreStatus } from './embedded/management-types.js'
export { openStore, type OpenStoreOptions } from './open-store.js'
export type { Commands } from './replicate/program.js'
export type { CommandCalls } from './replicate/instance.js'
export { replicate, type Replicated, type ReplicateOptions } from './replicate/replicate.js'
export { type ReplicatedTestCluster, type ReplicatedTestOptions, testCluster } from './replicate/test-cluster.js'
export { cloneState } from './replicate/values.js'
export { TestCluster, type TestClusterOptions } from '@balsa/sim'
