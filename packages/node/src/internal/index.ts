/** For the other packages of this repository. Not public API: the `balsa` package does not export it. */
export { CLUSTER_OPTIONS, type ClusterOptions, configError } from '../cluster-options.js'
export { connect, type ConnectOptions, type SecretConnectOptions } from '../connect.js'
export { FileLedger } from '../embedded/lock-ledger.js'
export type { ManagedStore } from '../embedded/managed-store.js'
export type { BackupInfo, ManagementOptions, MembershipCalls, StoreStatus } from '../embedded/management-types.js'
export { backupRequest } from '../embedded/membership-calls.js'
export { createBackupFile, publishBackup } from '../embedded/save-backup.js'
export { clientConnect, NOMINAL_ENDPOINT } from '../embedded/shared/client-connect.js'
export { MemberLink } from '../embedded/shared/member-link.js'
export { clusterOrSingle, readStoreOptions } from '../embedded/store-options.js'
export { httpGet } from '../http-get.js'
export { type DialOptions, NodeHttp2Dialer } from '../http2-dialer.js'
export { lateCode } from '../late-code.js'
export { type NodeReplicaOptions, type OpenReplicaOptions, Replica } from '../node-replica.js'
export { type MemberOrClientOptions, openStore, type OpenStoreOptions } from '../open-store.js'
export { aliased, type Deadline, withTimeout } from '../replica/aliases.js'
export { EVENTS } from '../replica/application-calls.js'
export { backupState } from '../replica/backup-format.js'
export {
  BUILT_INS,
  classNameOf,
  hasProperties,
  type Kind,
  kindOf,
  prototypeOf,
  refuseInstance,
  refuseProperty,
  requirePassable,
  requireStorable,
  unserializable,
} from '../replica/kinds.js'
export { HOST_OPTIONS, openCheckedHost, openMachineHost } from '../host/host.js'
export { type HostedProgram, PORTABLE_CLIENT } from '../host/hosted-program.js'
export type { GroupCallOptions, GroupClient, GroupClientOptions } from '../host/client-types.js'
export type { GroupContext, GroupEvent, GroupInfo, Host, HostCallOptions, HostDetail, HostOptions } from '../host/host-types.js'
export { readGroupBackup } from '../host/group-backup.js'
export {
  ERROR_TRAILER,
  GREETING_HEADER,
  type Greeting,
  OPERATOR_PROTOCOL,
  type OperatorCall,
  pathOfCall,
} from '../host/operator/protocol.js'
export { errorFrom } from '../host/report/reported-error.js'
export type { ClusterReport, GroupReport, HostReport, MemberReport, ReportedError } from '../host/report/report-types.js'
export type { NodeReplica } from '../replica/node-replica-type.js'
export {
  checkOperatingOptions,
  OPERATING_OPTIONS,
  type OperatingCalls,
  type OperatingOptions,
  replicaTuning,
} from '../replica/operating-options.js'
export {
  cloneState,
  Decoder,
  decodeValue,
  Encoder,
  encodeValue,
  encodeWith,
  isObject,
  isRecord,
  requirePrimitiveKey,
  setOwn,
  type Unwrap,
  valueCodec,
} from '../replica/values.js'
export { readSaved, type SavedSnapshot } from '../restore/saved-snapshot.js'
export { syncName } from '../restore/sync-name.js'
export { SkippingClock } from '../test-store/skipping-clock.js'
export { type TestStore, testStore, type TestStoreOptions } from '../test-store/test-store.js'
