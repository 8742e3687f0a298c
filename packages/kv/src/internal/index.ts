/** For the other packages of this repository. Not public API: the `balsa` package does not export it. */
export { SHARED_HEAD_BYTES, type SharingBatch } from '../backend/sharing-batch.js'
export { newerVersion } from '../model/cluster-version.js'
export type { Steps } from '../scheduling/steps.js'
export { NaiveStore } from '../conformance/naive-store.js'
