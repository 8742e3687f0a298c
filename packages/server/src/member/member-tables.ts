/** The store's tables in a member: how they are opened, observed and set aside by a repair. */
import { type DataDirectory, openTables, ValuePatcher } from '@balsa/host'
import { type Backend, KvStateMachine } from '@balsa/kv'
import { type FileSystem, quarantine, removeQuarantined } from '@balsa/raft'
import type { MemberPorts, RunContext } from '@balsa/raft/internal'
import type { Logger } from '../base/logger.js'
import type { MemberMetrics } from '../base/metrics/member-metrics.js'
import { logOvergrown } from './member-watch.js'

/** The member keeps its lock when the tables are closed. */
const borrowed = (path: string): DataDirectory => ({ path, close: () => Promise.resolve() })

export async function openMemberTables(
  { directory: path, logger }: { readonly directory: string; readonly logger: Logger },
  context: RunContext,
  metrics: MemberMetrics,
): Promise<Backend> {
  const { directory, backend } = await openTables(borrowed(path), {
    onCommit: (ms) => metrics.backendCommit.observe(ms / 1000),
    fileSystem: context.fileSystem,
    retryWhenFull: context.space.retry,
    onVerified: ({ occasion, bytes, ms }) =>
      logger[occasion === 'scrub' ? 'debug' : 'info']({ occasion, bytes, ms: Math.round(ms) }, 'verified the data file'),
    onOvergrown: (overgrown) => logOvergrown(logger, overgrown),
  })
  context.onClose(() => directory.close())
  // A failure in the background stops even an idle member.
  void backend.failed.then(context.fail)
  return backend
}

export const tableRepairs = (fileSystem: FileSystem, path: string): MemberPorts['repair'] => ({
  statePatcher: new ValuePatcher(path),
  quarantineState: () => quarantineTables(fileSystem, `${path}/tables`),
  withState: async (use) => {
    const { directory, backend } = await openTables(borrowed(path), { fileSystem })
    try {
      return await use(new KvStateMachine({ backend }).durable)
    } finally {
      await directory.close()
    }
  },
})

/** Data files go first. After a crash in between, CURRENT names a missing file, and the repair runs again. */
async function quarantineTables(fileSystem: FileSystem, directory: string): Promise<void> {
  if (!(await fileSystem.exists(directory))) return
  const isData = (name: string): boolean => name.endsWith('.mdb')
  if ((await fileSystem.list(directory)).some(isData)) await removeQuarantined(fileSystem, directory)
  await quarantine(fileSystem, directory, isData)
  await quarantine(fileSystem, directory, (name) => name === 'CURRENT' || name === 'STAGED')
}
