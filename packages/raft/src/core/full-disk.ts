/** Which proposals a leader refuses because of full disks. */
import { hasBetterLeader } from './handover.js'
import { isReachable, type Progress } from './progress.js'
import { isQuorum, isVoter } from './quorum.js'
import type { CoreState, Leadership } from './state.js'

/** Whether a reachable voter has a full disk, and the reachable voters with free space do not form a quorum. */
function quorumNeedsSpace(state: CoreState, { peers, progress }: Leadership): boolean {
  if (!peers.some((peer) => peer.health === 'fullDisk' && isReachable(state, peer) && isVoter(state.configuration, peer.id))) return false
  const canWrite = (peer?: Progress): boolean => peer !== undefined && peer.health !== 'fullDisk' && isReachable(state, peer)
  return !isQuorum(state.configuration, (id) => id === state.id || canWrite(progress.get(id)))
}

/** Returns the code with which full disks refuse proposals, or null. If a peer is about to take over, it is a code that clients retry. */
export function fullDiskRefusal(state: CoreState, leadership: Leadership): 'NO_SPACE' | 'TRANSFER_IN_PROGRESS' | null {
  if (!state.isDiskFull) return quorumNeedsSpace(state, leadership) ? 'NO_SPACE' : null
  return leadership.transfer !== null || hasBetterLeader(state, leadership) ? 'TRANSFER_IN_PROGRESS' : 'NO_SPACE'
}
