/** For the other packages of this repository. Not public API: the `balsa` package does not export it. */
export { memberDetails } from '../admin/member-details.js'
export { DiskKeeper, COMPACTED_EARLY } from '../background/disk-keeper.js'
export { DiskReserve } from '../background/disk-reserve.js'
export { refuseBackupIfDiverged } from '../background/divergence-watch.js'
export { Watch, type WatchEnd, type WatchOutput, WatchStream } from '../flow/watch-stream.js'
