/** How every entry point starts a member on Node.js: lock the directory, check the ports, find its place, and start the lifecycle. */
import { isIP } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { BalsaError } from '@balsa/raft'
import {
  isSingleNodeDirectory,
  Lifecycle,
  type LifecycleOptions,
  type MemberFront,
  type RunContext,
  type StorageHealth,
} from '@balsa/raft/internal'
import { codeOf } from '@balsa/util/internal'
import { type DataDirectory, type LockedDirectory, lockDataDirectory } from '../fs/data-directory.js'
import { type DirectoryWait, whenUnlocked } from '../fs/directory-wait.js'
import { refuseBuildOutput } from '../fs/build-output.js'
import { requireVolume } from '../fs/volume.js'
import type { ListenAddress } from '../net/address.js'
import { tryListening } from '../net/sockets.js'
import { warnOfNestedData } from './nested-data.js'
import { nodePorts } from './node-ports.js'
import { OPENING_JSON, type PeerAccess, probesOn } from './peer-probes.js'

/**
 * How long to wait for the directory's lock before opening the peer port to serve probes. If a cluster member holds the lock, it has opened
 * that port by then, so this process cannot take the port from it.
 */
const LOCKED_FOR_MS = 1000
const NAME_WAIT_MS = 30_000
const NAME_RETRY_MS = 250
/** The errors of listening at a name that has no DNS record yet, or still has that of the previous machine. */
const NAME_ERRORS = new Set<unknown>(['ENOTFOUND', 'EAI_AGAIN', 'EADDRNOTAVAIL'])

interface Premises extends DirectoryWait {
  readonly dataDir: string
  readonly requireVolume?: boolean | undefined
  /** Null for a single node without a peer port. */
  readonly access: PeerAccess | null
  readonly clientListeners?: readonly ListenAddress[]
  /** How long to wait for a listener's name to resolve to this machine. Default 30,000. It is also passed to the lifecycle. */
  readonly openTimeoutMs?: number | undefined
  readonly warn: (message: string) => void
  /** Runs if the start fails, while the directory is still locked. It must not reject. */
  readonly beforeUnlock?: () => Promise<void>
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
  refuseBuildOutput(premises.dataDir)
  if (premises.requireVolume === true) await requireVolume(premises.dataDir)
  const lock = await lockAndAnnounce(premises)
  try {
    // Check the ports before the bootstrap, because the cluster id is derived from the addresses.
    if (premises.access !== null) {
      for (const at of premises.access.listeners) await untilUsable(at, 'peers', premises)
      for (const at of premises.clientListeners ?? []) await untilUsable(at, 'clients', premises)
    }
    const options = await plan(nodePorts(lock.path, lock.verify))
    if (options.members.length > 0) await warnOfNestedData(lock.path, premises.warn)
    let newest: RunContext | undefined
    void lock.lost.then((error) => newest?.fail(error))
    const open = (context: RunContext): Promise<Parts> => {
      lock.verify()
      return options.open((newest = context))
    }
    const lifecycle = new Lifecycle({ openTimeoutMs: premises.openTimeoutMs, ...options, open }, options.health)
    await lifecycle.start()
    return options.onStarted(lifecycle, lock)
  } catch (error) {
    await premises.beforeUnlock?.()
    await lock.close()
    throw error
  }
}

async function untilUsable(at: ListenAddress, purpose: 'peers' | 'clients', { openTimeoutMs, signal, warn }: Premises): Promise<void> {
  const untilMs = performance.now() + (openTimeoutMs ?? NAME_WAIT_MS)
  for (let attempt = 0; ; attempt++) {
    try {
      return await tryListening(at, purpose)
    } catch (error) {
      if (!(error instanceof BalsaError) || isIP(at.host) !== 0 || !NAME_ERRORS.has(codeOf(error.cause))) throw error
      const hint = `Make ${at.host} resolve to this machine, or listen at another address (listen, or balsad's listen URLs).`
      if (performance.now() >= untilMs) throw new BalsaError('CONFIG', error.message, { cause: error.cause, hint })
      if (attempt === 0) warn(`waiting for ${at.host} to resolve to this machine: ${error.message}`)
      await sleep(NAME_RETRY_MS)
      if (signal?.aborted === true) throw new BalsaError('ABORTED', `the wait was aborted: ${error.message}`, { cause: signal.reason })
    }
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
