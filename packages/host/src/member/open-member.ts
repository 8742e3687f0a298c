/** How every entry point starts a member on Node.js: lock the directory, check the ports, find its place, and start the lifecycle. */
import {
  isSingleNodeDirectory,
  Lifecycle,
  type LifecycleOptions,
  type MemberFront,
  type RunContext,
  type StorageHealth,
} from '@balsa/raft/internal'
import { type DataDirectory, type LockedDirectory, lockDataDirectory } from '../fs/data-directory.js'
import { type DirectoryWait, whenUnlocked } from '../fs/directory-wait.js'
import type { ListenAddress } from '../net/address.js'
import { withFreePorts } from '../net/sockets.js'
import { nodePorts } from './node-ports.js'
import { OPENING_JSON, type PeerAccess, probesOn } from './peer-probes.js'

/**
 * How long to wait for the directory's lock before opening the peer port to serve probes. If a cluster member holds the lock, it has opened
 * that port by then, so this process cannot take the port from it.
 */
const LOCKED_FOR_MS = 1000

interface Premises extends DirectoryWait {
  readonly dataDir: string
  /** Null for a single node without a peer port. */
  readonly access: PeerAccess | null
  readonly clientListeners?: readonly ListenAddress[]
  readonly warn: (message: string) => void
  /** Wraps each attempt to lock the directory. */
  readonly whileLocking?: (attempt: () => Promise<LockedDirectory>) => Promise<LockedDirectory>
}

export type NodePorts = ReturnType<typeof nodePorts>

export interface MemberPlan<Parts, Front extends MemberFront, Result> extends LifecycleOptions<Parts, Front> {
  readonly health: StorageHealth
  /** Builds the caller's handle, which owns the lock from then on. */
  onStarted(lifecycle: Lifecycle<Parts, Front>, lock: DataDirectory): Result
}

/** Starts a member, and unlocks if any step fails. If the member loses its lock, it stops, and `ports` refuses to change any file. */
export async function openMember<Parts, Front extends MemberFront, Result>(
  premises: Premises,
  plan: (ports: NodePorts) => Promise<MemberPlan<Parts, Front, Result>>,
): Promise<Result> {
  const lock = await lockAndAnnounce(premises)
  if (premises.access !== null) await withFreePorts(lock, premises.access.listeners, premises.clientListeners)
  try {
    const options = await plan(nodePorts(lock.path, lock.verify))
    let newest: RunContext | undefined
    void lock.lost.then((error) => newest?.fail(error))
    const open = (context: RunContext): Promise<Parts> => {
      lock.verify()
      return options.open((newest = context))
    }
    const lifecycle = new Lifecycle({ ...options, open }, options.health)
    await lifecycle.start()
    return options.onStarted(lifecycle, lock)
  } catch (error) {
    await lock.close()
    throw error
  }
}

/** Locks the directory. If an earlier single-node process still holds the lock, meanwhile tells probing peers that there is data here. */
async function lockAndAnnounce(premises: Premises): Promise<LockedDirectory> {
  const { dataDir, access, warn, whileLocking = (attempt) => attempt() } = premises
  let answering: Promise<(() => Promise<void>) | null> | undefined
  const announce = async () =>
    access !== null && (await isSingleNodeDirectory(nodePorts(dataDir))) ? probesOn(access).answerProbes(OPENING_JSON) : null
  const timer = setTimeout(() => void (answering = announce().catch(() => null)), LOCKED_FOR_MS)
  try {
    return await whenUnlocked(premises, warn, () => whileLocking(() => lockDataDirectory(dataDir, { onWarning: warn })))
  } finally {
    clearTimeout(timer)
    await (await answering)?.()
  }
}
