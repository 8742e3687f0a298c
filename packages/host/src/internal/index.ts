/** For the other packages of this repository. Not public API: the `balsa` package does not export it. */
export { answerProbes, probePeer, viewJson } from '../member/peer-probes.js'
export { nodePorts } from '../member/node-ports.js'
export { withoutPreloads } from '../runtime/worker-options.js'
export { tablesIn } from '../storage/engine-files.js'
export { dropDamagedHistory, withSalvage } from '../storage/salvage.js'
export { quarantineTables } from '../storage/tables-directory.js'
export { canonicalHost, sameAddress } from '../net/same-address.js'
export { expiryNotice, watchExpiry } from '../tls/expiry.js'
