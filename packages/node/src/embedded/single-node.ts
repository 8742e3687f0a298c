import { NodeRandom } from '@balsa/host'
import { drawIncarnationToken, Incarnation } from '@balsa/machine/internal'
import { AbandonedLocks } from './abandoned-locks.js'
import { FileLedger } from './lock-ledger.js'
import type { MemberHandle } from './managed-store.js'
import { manage } from './management.js'
import type { OpenContext } from './opening.js'
import { isOpenIn } from './shared/openings.js'
import { startMember } from './start-member.js'
import type { StoreSettings } from './store-options.js'

/** Starts an unshared single node on this thread. */
export async function openSingleNode(settings: StoreSettings, context: OpenContext): Promise<MemberHandle> {
  const token = drawIncarnationToken(new NodeRandom())
  // An opening of the shared store may be waiting for the directory, if this process got the lock during a takeover.
  const isOpen = async (other: string): Promise<boolean> => other === token || isOpenIn(member.dataDir, other)
  const locks = new AbandonedLocks(settings.dataDir, isOpen)
  const member = await startMember(settings, context, { onRenewal: locks.onRenewal })
  await locks.start(member)
  return {
    incarnation: new Incarnation(token, '', isOpen),
    lockLedger: new FileLedger(member.dataDir, token),
    stopped: member.stopped,
    connect: () => member.service.connect(),
    manage: (request) => manage(member, request),
    close: () => member.close(),
  }
}
