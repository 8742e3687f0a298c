/** For the other packages of this repository. Not public API: the `balsa` package does not export it. */
export { SHARED_HEAD_BYTES, type SharingBatch } from '../backend/sharing-batch.js'
export { newerVersion } from '../model/cluster-version.js'
export type { Steps } from '../scheduling/steps.js'
export { NaiveStore } from '../conformance/naive-store.js'
export { recordedClusterVersion } from '../machine/machine-tables.js'
export type { ScannedEntry } from '../salvage/damaged-tables.js'
export { Salvage } from '../salvage/salvage.js'
export { StateExport } from '../mvcc/state-export.js'
