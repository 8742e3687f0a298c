/**
 * Raises a new cluster's version to the highest that all its members support, as a store does. That is safe because a new cluster has no
 * earlier release to roll back to. An existing cluster keeps its version until the application raises it, because a custom state machine
 * does not replicate a version.
 */
import type { Replica } from '@balsa/raft'
import { hasRule } from '@balsa/raft/internal'

export function raiseVersionWhenSupported(replica: Pick<Replica, 'on' | 'supportedClusterVersion' | 'setMinClusterVersion'>): void {
  const check = (): void => {
    const version = replica.supportedClusterVersion()
    if (version === null) return
    // Decide only once. If the bootstrap included members of an earlier release, the application must raise the version later.
    for (const subscription of subscriptions) subscription[Symbol.dispose]()
    if (hasRule(version, 'logExtension')) replica.setMinClusterVersion(version)
  }
  const subscriptions = [replica.on('peer', check), replica.on('commit', check)]
  check()
}
