/** Logs the leader's snapshot transfers, so that an operator can see why a member is still behind. */
import { describeId } from '../base/member-names.js'
import type { MemberId } from '../base/types.js'
import type { SnapshotTransferStep } from '../core/effects.js'
import type { Clock } from '../ports/clock.js'
import type { Replica } from '../replica/replica.js'
import { ON_TRANSFER } from '../replica/snapshots/snapshot-sender.js'
import type { MemberLogger } from './options.js'

const MESSAGES: Readonly<Record<SnapshotTransferStep, string>> = {
  begun: 'a peer needs a snapshot; preparing it',
  opened: 'sending a snapshot',
  advanced: 'still sending a snapshot',
  restarted: 'a snapshot transfer must start again',
  done: 'a snapshot transfer has finished',
  abandoned: 'a snapshot transfer was abandoned',
}

const MIN_PROGRESS_GAP_MS = 5000

export function logTransfers(replica: Replica, clock: Clock, logger: MemberLogger): void {
  const logged = new Map<MemberId, { readonly atMs: number; readonly reason: string | null }>()
  replica[ON_TRANSFER](({ peer, step, status: { sizeBytes, storedBytes, restarts, reason } }) => {
    const last = logged.get(peer)
    if (step === 'advanced' && clock.now() - (last?.atMs ?? 0) < MIN_PROGRESS_GAP_MS) return
    // Log a repeated failure ever more rarely.
    if (step === 'restarted' && reason === last?.reason && !Number.isInteger(Math.log2(restarts))) return
    logged.set(peer, { atMs: clock.now(), reason })
    const fields = {
      peer: describeId(replica.status().configuration.members, peer),
      ...(sizeBytes > 0 && { bytes: sizeBytes }),
      ...(sizeBytes > 0 && step !== 'done' && { storedBytes }),
      ...(restarts > 0 && { restarts }),
    }
    if (step === 'restarted') logger.warn({ ...fields, reason }, MESSAGES[step])
    else logger.info(step === 'abandoned' ? { ...fields, reason } : fields, MESSAGES[step])
  })
}
