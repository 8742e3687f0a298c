import { Lifecycle, type LifecycleOptions, type MemberFront, type StorageHealth } from '@balsa/raft/internal'
import type { DataDirectory } from '../fs/data-directory.js'
import type { ListenAddress } from '../net/address.js'
import { withFreePorts } from '../net/sockets.js'

export interface MemberPlan<Parts, Front extends MemberFront, Result> extends LifecycleOptions<Parts, Front> {
  readonly health: StorageHealth
  /** Builds the caller's handle, which owns the lock from then on. */
  onStarted(lifecycle: Lifecycle<Parts, Front>): Result
}

/** Starts a member on Node.js: takes the directory's lock, checks the ports and starts the lifecycle. Unlocks if any step fails. */
export async function openMember<Parts, Front extends MemberFront, Result>(
  takeLock: () => Promise<DataDirectory>,
  listeners: Readonly<Record<'peers' | 'clients', readonly ListenAddress[]>> | null,
  plan: (lock: DataDirectory) => Promise<MemberPlan<Parts, Front, Result>>,
): Promise<Result> {
  const lock = await takeLock()
  if (listeners !== null) await withFreePorts(lock, listeners.peers, listeners.clients)
  try {
    const options = await plan(lock)
    const lifecycle = new Lifecycle(options, options.health)
    await lifecycle.start()
    return options.onStarted(lifecycle)
  } catch (error) {
    await lock.close()
    throw error
  }
}
