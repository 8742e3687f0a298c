import { boundLogger, openGuarded } from '@balsa/host/internal'
import { BalsaError } from '@balsa/raft'
import { ManagedStore, type MemberHandle } from './embedded/managed-store.js'
import type { OpenContext } from './embedded/opening.js'
import {
  isUnlistedClient,
  type MemberOrClientOptions,
  type OpenStoreOptions,
  readStoreOptions,
  type StoreSettings,
} from './embedded/store-options.js'

export type { MemberOrClientOptions, OpenStoreOptions }

/**
 * Opens the store as a member if `members` lists `id`, and otherwise as a client with the same calls. Both wait for a majority.
 * @throws BalsaError as without `clientIfUnlisted`. A client throws CONFIG if `dataDir` has the data of a member that was not removed.
 */
export function openStore(options: MemberOrClientOptions): Promise<ManagedStore>
/**
 * Opens a durable, linearizable key/value store inside this process. It has the same calls as `connect`.
 *
 * With `id` and `members`, this instance is a member of a replicated store, runs in a worker thread and opens one port. The promise
 * resolves when a majority of the members is running and this instance has caught up. Without them, the store is a single node.
 * Its directory can later grow into a cluster, or be served by `balsad` with default flags. With `shared`, every process on the
 * machine can open it.
 *
 * @throws BalsaError INVALID or CONFIG for bad options; DEADLINE or ABORTED, naming the missing peers; DATA_DIRECTORY, LOCKED,
 * IDENTITY_MISMATCH, NEWER_VERSION, CORRUPT, MISSING_SEGMENT, DISK_FULL or IO_ERROR for the directory; REMOVED or DISK_REPLACED
 * if the cluster refuses this member.
 * @example
 * const store = await openStore({ dataDir: './data' })
 * @example
 * const members = { a: 'host1:7001', b: 'host2:7001', c: 'host3:7001' }
 * const store = await openStore({ dataDir: './data', id: 'a', members, secret: process.env.BALSA_SECRET })
 * await store.put('greeting', 'hello')
 * await store.close()
 */
export function openStore(options: OpenStoreOptions): Promise<ManagedStore>
export async function openStore(given: OpenStoreOptions | MemberOrClientOptions): Promise<ManagedStore> {
  const options = given as OpenStoreOptions
  const settings = isUnlistedClient(options) ? null : readStoreOptions(options)
  const { signal = new AbortController().signal } = options
  const { logger } = boundLogger(options)
  if (signal.aborted) throw new BalsaError('ABORTED', 'openStore was aborted before it began', { cause: signal.reason })
  const warn = (message: string): void => (logger === undefined ? process.emitWarning(message, 'BalsaWarning') : logger.warn({}, message))
  if (settings === null)
    return openGuarded(async () => (await import('./embedded/client-store.js')).ClientStore.open(options, { signal, logger, warn }))
  if (settings.dataDir === ':memory:') warn('openStore: ":memory:" names a directory on disk. For a store in memory, call testStore().')
  return openGuarded(async () => {
    const member = await openMember(settings, { signal, logger, warn }, options)
    try {
      return new ManagedStore(member, options, undefined, warn)
    } catch (error) {
      await member.close()
      throw error
    }
  })
}

/** Starts the member. The server's code is imported here, on first use, and only into the thread that runs it. */
async function openMember(
  settings: StoreSettings,
  context: OpenContext,
  { worker = true, shared = false }: OpenStoreOptions,
): Promise<MemberHandle> {
  if (settings.cluster !== null) return (await import('./embedded/member-thread.js')).MemberThread.open(settings, context, worker)
  if (shared) {
    const member = await (await import('./embedded/shared/shared-member.js')).SharedMember.open(settings, context, worker)
    if (member !== null) return member
    context.warn(`openStore: the file system of ${settings.dataDir} has no sockets, so only one process at a time can open the store.`)
  }
  return (await import('./embedded/single-node.js')).openSingleNode(settings, context)
}
