/** For the other packages of this repository. Not public API: the `balsa` package does not export it. */
export type { EmbeddingOptions } from '../member/member-parts.js'
export { ReplicaMetrics } from '../member/replica-metrics.js'
export { transportLog } from '../member/member-watch.js'
export { Passwords, usersWithoutBcrypt } from '../auth/passwords.js'
export { withScratchTables, writeEtcdSnapshot } from '../base/etcd-snapshot/export.js'
export { collectGauges, storeSources } from '../base/metrics/collect.js'
export { createMemberMetrics } from '../base/metrics/member-metrics.js'
