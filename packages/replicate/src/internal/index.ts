/** For the other packages of this repository. Not public API: the `balsa` package does not export it. */
export { diskMachineConformance, type DiskMachineFixture } from '../disk-testing/conformance.js'
export type { CommandCalls, ReplicatedStatus } from '../instance.js'
export type { Commands } from '../program.js'
export { replicate, type Replicated, type ReplicateOptions } from '../replicate.js'
export { type DiskTestOptions, type ReplicatedTestCluster, type ReplicatedTestOptions, testCluster } from '../test-cluster.js'
