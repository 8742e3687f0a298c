/** For the other packages of this repository. Not public API: the `balsa` package does not export it. */
export { changes } from '../admin.js'
export { backendOptions } from '../client.js'
export { clientMetrics, STATUS_DEADLINE_MS } from '../client-metrics.js'
export { ClusterBackend } from '../cluster-backend.js'
