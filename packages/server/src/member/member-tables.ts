/** Opens a member's on-disk tables, logs their progress, and provides their repair operations. */
import type { DataDirectory } from '@balsa/host'
import {
  dropDamagedHistory,
  openTables,
  quarantineTables,
  rewindTables,
  tablesPath,
  ValuePatcher,
  verifyTables,
} from '@balsa/host/internal'
import { type Backend, KvStateMachine } from '@balsa/machine/internal'
import type { Clock, FileSystem } from '@balsa/raft'
import type { Logger, MemberPorts, RunContext } from '@balsa/raft/internal'
import type { MemberMetrics } from '../base/metrics/member-metrics.js'

const PROGRESS_INTERVAL_MS = 5000

/** Wraps the path as a DataDirectory whose `close` does nothing, so that the member keeps its lock when the tables are closed. */
const borrowed = (path: string): DataDirectory => ({ path, close: () => Promise.resolve() })

export async function openMemberTables(
  { directory: path, clock, logger }: { readonly directory: string; readonly clock: Clock; readonly logger: Logger },
  context: RunContext,
  metrics: MemberMetrics,
  replayEntries: number | undefined,
): Promise<Backend> {
  const { directory, backend } = await openTables(borrowed(path), {
    onCommit: (ms) => metrics.backendCommit.observe(ms / 1000),
    fileSystem: context.fileSystem,
    freeBytes: (tables) => context.space.workingBytes(tables),
    retryWhenFull: context.space.retry,
    onVerified: ({ occasion, bytes, ms }) =>
      logger[occasion === 'scrub' ? 'debug' : 'info']({ occasion, bytes, ms: Math.round(ms) }, 'verified the data file'),
    onConverting: conversionLog(logger, clock),
    clock,
    replayEntries,
  })
  context.onClose(() => directory.close())
  // Stop the member if background work on the tables fails, even if the member is idle.
  void backend.failed.then(context.fail)
  return backend
}

export const tableRepairs = (fileSystem: FileSystem, path: string): MemberPorts['repair'] => ({
  stateDirectory: tablesPath(path),
  statePatcher: new ValuePatcher(path),
  quarantineState: () => quarantineTables(path, fileSystem),
  rewindState: () => rewindTables(path, { fileSystem }),
  dropDamagedHistory: async () => (await dropDamagedHistory(path, { fileSystem })) !== null,
  verifyState: async () => (await verifyTables(path, { fileSystem }))?.appliedIndex ?? null,
  withState: async (use) => {
    const { directory, backend } = await openTables(borrowed(path), { fileSystem })
    try {
      return await use(new KvStateMachine({ backend }).durable)
    } finally {
      await directory.close()
    }
  },
})

function conversionLog(logger: Logger, clock: Clock): (fraction: number) => void {
  const startMs = clock.now()
  let loggedMs = Number.NEGATIVE_INFINITY
  return (fraction) => {
    if (fraction === 1) return logger.info({ ms: Math.round(clock.now() - startMs) }, 'converted the data file')
    if (clock.now() - loggedMs < PROGRESS_INTERVAL_MS) return
    loggedMs = clock.now()
    logger.info({ percent: Math.floor(100 * fraction) }, 'converting the data file of an earlier release')
  }
}
