/** For the other packages of this repository. Not public API: the `balsa` package does not export it. */
export { type AccessGate, GATE } from '../access-gate.js'
export { memberDetails } from '../admin/member-details.js'
export { EarlyCompaction } from '../background/early-compaction.js'
export { refuseBackupIfDiverged } from '../background/divergence-watch.js'
export { Watch, type WatchEnd, type WatchOutput, WatchStream } from '../flow/watch-stream.js'
export type { VersionLimit } from '../background/version-gate.js'
