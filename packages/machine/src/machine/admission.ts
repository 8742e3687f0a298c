import { BalsaError } from '@balsa/raft'
import { hasRule } from '@balsa/raft/internal'
import type { Authorizer } from '../auth/authorizer.js'
import { featureUnavailable } from '../model/cluster-version.js'
import { type Command, payloadBytes, refusalOf, requiredVersion } from '../model/command.js'
import { COMMAND_TRAITS } from '../model/command-traits.js'
import type { MvccStore } from '../mvcc/mvcc-store.js'
import { MAX_REQUEST_BYTES, MAX_TXN_OPERATIONS } from '../model/limits.js'
import { operationsIn } from '../model/txn.js'

/** Returns why a client's command must not enter the log, or null. */
export function admissionRefusal(command: Command, store: MvccStore, authorizer: Authorizer): BalsaError | null {
  const { type } = command
  if (COMMAND_TRAITS[type].isInternal) return new BalsaError('INVALID', `the ${type} command is internal: only the leader can propose it`)
  const { version } = store.counters.cluster
  const required = requiredVersion(command)
  if (required > version) return featureUnavailable(type, required, version)
  if (hasRule(version, 'largeRequests') && hasRule(version, 'leaseAuthorization')) return null
  const isLarge = payloadBytes(command) > MAX_REQUEST_BYTES || (type === 'txn' && operationsIn(command.txn) > MAX_TXN_OPERATIONS)
  const refusal = isLarge ? refusalOf(command) : null
  if (refusal !== null) return new BalsaError(refusal.code, `${refusal.message} at cluster version 1`)
  // At cluster version 1, applying a renewal checks no permission, and that released rule cannot change. So check before the log instead.
  if (type === 'leaseKeepAlive' && authorizer.ofCommand(command, store.backend) === 'PERMISSION_DENIED')
    return new BalsaError('PERMISSION_DENIED', 'renewing a lease needs write permission on all its keys')
  return null
}
