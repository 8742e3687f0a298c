/**
 * Raises a new cluster's version to the highest that all its members support, as a store does: a new cluster has no release to roll back
 * to. An existing cluster keeps its version until the program raises it, because a custom state machine has no replicated version.
 */
import type { Replica } from '@balsa/raft'
import { hasRule } from '@balsa/raft/internal'

export function raiseVersionWhenSupported(replica: Pick<Replica, 'on' | 'supportedClusterVersion' | 'setMinClusterVersion'>): void {
  const check = (): void => {
    const version = replica.supportedClusterVersion()
    if (version === null) return
    // Decide only once. If members of an earlier release took part in the bootstrap, raising the version is left to the program.
    for (const subscription of subscriptions) subscription[Symbol.dispose]()
    if (hasRule(version, 'logExtension')) replica.setMinClusterVersion(version)
  }
  const subscriptions = [replica.on('peer', check), replica.on('commit', check)]
  check()
}
