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
  type StandardSchema,
  type ManyUpdater,
  type Mirror,
  type MirrorBase,
  type MirrorChange,
  type MirrorOptions,
  keyText,
  type KeyValueJson,
  type Namespace,
  type StartWatchOptions,
  type Store,
  type UpdateOptions,
  type Updater,
  type UpdateTransaction,
  type Watch,
  type Channel,
  type ConvertingChannel,
  type JsonPage,
  type PageOptions,
  type WindowOptions,
  type WithTtl,
} from '@balsa/kv'
export type {
  AddedJob,
  AddOptions,
  CronOptions,
  Job,
  JobInfo,
  JobKey,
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
  type AppliedVersion,
  BalsaError,
  type DiskState,
  type DiskStateMachine,
  type DurableState,
  type ErrorCode,
  type ErrorFamily,
  type LogIndex,
  type MemberId,
  type MembershipChange,
  type ProposeOptions,
  type ReplicaEvent,
  type ReplicaStatus,
  type StateMachine,
} from '@balsa/raft'
export { Member, type MemberOptions } from '@balsa/server'
export { type TestStore, testStore, type TestStoreOptions } from '@balsa/node/internal'
export { connect, type ConnectOptions, type SecretConnectOptions } from '@balsa/node/internal'
export { type NodeReplicaOptions, type OpenReplicaOptions, Replica } from '@balsa/node/internal'
export type { NodeReplica } from '@balsa/node/internal'
export {
  type GroupCallOptions,
  type GroupClient,
  type GroupClientOptions,
  type GroupContext,
  type GroupEvent,
  type GroupInfo,
  type HostCallOptions,
  type HostDetail,
  type HostOptions,
} from '@balsa/node/internal'
export type { ManagedStore } from '@balsa/node/internal'
export type { BackupInfo, ManagementOptions, StoreStatus } from '@balsa/node/internal'
export { openStore, type MemberOrClientOptions, type OpenStoreOptions } from '@balsa/node/internal'
export type { Commands, Queries, RequestIdOptions } from '@balsa/replicate/internal'
export type { CommandCalls, CommandOptions, ProgramCalls, QueryOptions, ReplicatedStatus } from '@balsa/replicate/internal'
export { type TimerInfo, type TimerListOptions, timers, type Timers } from '@balsa/replicate/internal'
export { Host, type ProgramHost, type ProgramHostOptions, type Tenant, type TenantMember } from '@balsa/replicate/internal'
export { type TestHost, testHost, type TestHostOptions } from '@balsa/replicate/internal'
export { replicate, type Replicated, type ReplicateOptions } from '@balsa/replicate/internal'
export { diskMachineConformance, type DiskMachineFixture } from '@balsa/replicate/internal'
export { type DiskTestOptions, type ReplicatedTestCluster, type ReplicatedTestOptions, testCluster } from '@balsa/replicate/internal'
export { cloneState } from '@balsa/node/internal'
export { TestCluster, type TestClusterOptions } from '@balsa/sim'
