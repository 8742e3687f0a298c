import type { Caller } from './endpoint.js'
import { etcdError, statusOfError } from './errors.js'
import type { EtcdMember } from './member.js'

/**
 * Waits for a long-lived stream's `work`. Rejects early if the client disconnects, the member stops, or the leader is lost and the client
 * sent the `hasleader` header. The caller must then stop any work that is still running.
 */
export async function untilEnd(member: EtcdMember, caller: Caller, work: Promise<void>): Promise<void> {
  const unsubscribers: (() => void)[] = []
  const end = new Promise<never>((_, reject) => {
    caller.onCancelled(reject)
    unsubscribers.push(member.onStop(() => reject(etcdError('stopped'))))
    if (caller.header('hasleader') !== 'true') return
    unsubscribers.push(member.onLeaderGone(() => reject(etcdError('noLeader'))))
  })
  try {
    await Promise.race([work, end])
  } finally {
    for (const each of unsubscribers) each()
  }
}

/** As `untilEnd`, for work that waits for this member to apply the log. It ends with a retriable status if the member falls behind. */
export async function whileUpToDate(member: EtcdMember, caller: Caller, work: Promise<void>): Promise<void> {
  let unsubscribe: (() => void) | undefined
  const behind = new Promise<never>((_, reject) => {
    unsubscribe = member.store.onBehind?.((error) => reject(statusOfError(error)))
  })
  try {
    await untilEnd(member, caller, Promise.race([work, behind]))
  } finally {
    unsubscribe?.()
  }
}
