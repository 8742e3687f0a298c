export type {
  CampaignOptions,
  Coordination,
  Election,
  Held,
  Lead,
  Leadership,
  LeadOptions,
  Lease,
  LockOptions,
} from './libraries/coordination/index.js'
export type {
  ConvertingJsonStore,
  GetManyOptions,
  IncrementOptions,
  JsonStore,
  ManyUpdater,
  Namespace,
  Store,
  UpdateOptions,
  Updater,
  UpdateTransaction,
} from './api/convenience/types.js'
export type { JsonInput, JsonOf } from './model/json.js'
export type { JsonEvent, StartWatchOptions, Watch } from './api/store-types.js'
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
} from './libraries/jobs/types.js'
export type { JsonMirror, Mirror, MirrorBase, MirrorChange, MirrorOptions } from './libraries/mirror/types.js'
export type { KeyValueStore } from './api/key-value-store.js'
export {
  type AppendResult,
  type BytesLike,
  type CallOptions,
  type CompactResult,
  type CompareAndPutResult,
  type ComparedAndPut,
  type CompareFailed,
  type CompareOperator,
  type CompareOptions,
  type Condition,
  type DeleteOptions,
  type DeleteResult,
  type EntriesOptions,
  type Fence,
  type GetOptions,
  type GrantedLease,
  type GrantOptions,
  keyText,
  KeyValue,
  type KeyValueJson,
  type LeaseInfo,
  type LeaseInfoOptions,
  type Operation,
  type OperationResult,
  type PutOptions,
  type PutResult,
  type PutResultWithPrevious,
  type RangeOptions,
  type RangePage,
  type RangeSelection,
  type ReadOptions,
  type RevokedLease,
  type Selection,
  type SortOrder,
  type Transaction,
  type TransactionOutcome,
  type TransactionResult,
  type WatchEvent,
  type WatchOptions,
  type WriteOptions,
} from './api/store-types.js'
export { MAX_KEY_BYTES, MAX_REQUEST_BYTES } from './model/limits.js'
export type { KeyMetadata } from './model/result.js'
export type { AlarmKind, RaisedAlarm } from './model/alarms.js'
export type { SortTarget } from './model/key-range.js'
export type {
  AlarmDetail,
  AlarmsView,
  Consistency,
  MemberDetail,
  MemberRole,
  MembershipRole,
  MembershipStage,
  MemberStatus,
  MemberSummary,
  MembersView,
} from './protocol/index.js'

export * from './deprecated.js'
