/** For the other packages of this repository. Not public API: the `balsa` package does not export it. */
export { hasRule, LATEST_VERSION, RULE_VERSIONS } from '../version-rules.js'
export { LostLogError } from '../core/lost-log.js'
export { readIdentity } from '../log/identity-file.js'
export { acceptRollback } from '../repair/accept-rollback.js'
export { commandChecksum } from '../log/command-checksum.js'
export { decodeReplicaMessage, type Forward, type ForwardResponse, replicaMessageType } from '../wire/replica-messages.js'
export * from '../member/index.js'
export { commandsAfter } from '../log/commands-after.js'
