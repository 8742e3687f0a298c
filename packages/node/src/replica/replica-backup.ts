/** Writes the backups of `Replica.open`, from which `balsactl snapshot restore` makes a new cluster. */
import { BalsaError, type Replica, type StateMachine } from '@balsa/raft'
import { APPLY_LOOP, isBytes, RECOVERY } from '@balsa/raft/internal'
import type { BackupInfo } from '../embedded/management-types.js'
import { type BackupRequest, backupRequest } from '../embedded/membership-calls.js'
import { saveBackup } from '../embedded/save-backup.js'
import { machineBackupHeader } from './backup-format.js'

type Chunks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>

/** The iterators that backups have begun and not yet ended. */
export type OpenSnapshots = Set<AsyncGenerator<Uint8Array, void>>

/** Takes the state of a backup, which is captured when the first chunk is requested. */
export type BackupSink<Result> = (state: () => AsyncIterable<Uint8Array>) => Promise<Result>

export const fileSink =
  (path: string): BackupSink<BackupInfo> =>
  (state) =>
    saveBackup(path, state)

/** Streams the state machine's snapshot into `sink`. It needs no space in the data directory, and holds no `exactlyOnce` sessions. */
export async function backUpReplica<Result>(
  replica: Replica,
  machine: Pick<StateMachine, 'snapshot'>,
  request: Pick<BackupRequest, 'stale' | 'timeoutMs'> & { readonly group: string | undefined },
  open: OpenSnapshots,
  sink: BackupSink<Result>,
): Promise<Result> {
  const { stale, timeoutMs, group } = request
  if (replica.status().configuration.witnesses.includes(replica.id))
    throw new BalsaError('UNAVAILABLE', 'backup: this member is a witness: it holds no data', { hint: 'Ask another member.' })
  await (stale ? replica[RECOVERY].wait({ timeoutMs }) : replica.waitFor('caught-up', { timeoutMs }))
  return sink(() => capture(replica, machine, open, group))
}

/** Saves a state that no cluster has held yet. It counts as the first entry of the log. */
export const backUpChunks = (path: string, chunks: Chunks): Promise<BackupInfo> =>
  saveBackup(backupRequest(path, {}, Infinity).path, () => withHeader(machineBackupHeader({ index: 1, timeMs: 0 }), () => chunks))

/** Requests the first chunk before it yields the header, so that the first `next` captures the state synchronously. */
async function* withHeader(header: Uint8Array, state: () => Chunks): AsyncGenerator<Uint8Array, void> {
  let isEmpty = true
  for await (const chunk of state()) {
    if (!isBytes(chunk)) throw new BalsaError('INVALID', 'backup: a chunk of the state must be a Uint8Array')
    if (isEmpty) yield header
    isEmpty = false
    yield chunk
  }
  if (isEmpty) yield header
}

interface Capture {
  readonly chunks: AsyncGenerator<Uint8Array, void>
  readonly first: Promise<IteratorResult<Uint8Array, void>>
}

const stopped = (): BalsaError => new BalsaError('STOPPED', 'backup: this replica has stopped', { hint: 'Ask another member.' })

async function* capture(
  replica: Replica,
  machine: Pick<StateMachine, 'snapshot'>,
  open: OpenSnapshots,
  group: string | undefined,
): AsyncGenerator<Uint8Array> {
  if (replica.status().state !== 'running') throw stopped()
  const { chunks, first } = await new Promise<Capture>((resolve, reject) => {
    void replica.closed.then(() => reject(stopped()))
    replica[APPLY_LOOP].whenIdle((point) => {
      const header = Buffer.concat([machineBackupHeader({ ...point, group }), ...replica[APPLY_LOOP].version.header])
      const begun = withHeader(header, () => machine.snapshot())
      open.add(begun)
      resolve({ chunks: begun, first: begun.next() })
    })
  })
  try {
    for (let next = await first; next.done !== true; next = await chunks.next()) yield next.value
  } finally {
    await chunks.return().finally(() => open.delete(chunks))
  }
  // A member that stops ends the chunks early.
  if (replica.status().state !== 'running') throw stopped()
}
