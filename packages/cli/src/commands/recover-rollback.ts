/** `recover --accept-rollback`: prepares directories that were restored from volume snapshots. Each can be prepared on its own machine. */
import { crc32, NodeFileSystem } from '@balsa/host'
import { BalsaError } from '@balsa/raft'
import { acceptRollback, readIdentity } from '@balsa/raft/internal'
import { formatId } from '@balsa/server'
import { escapeControl, writeRevisionFloor } from '@balsa/server/internal'
import { requireMember } from '../stopped-member.js'
import { EXIT, type ExitCode, type Io } from '../io.js'
import { commonOptions } from '../options.js'
import { json } from '../output.js'
import { UsageError } from '../text.js'
import type { RecoverFlags } from './recover-flags.js'

const fileSystem = new NodeFileSystem()

const NEXT = `Do this for every member, then start all of them as before. They elect a leader once every voter runs.
The cluster continues from the newest copy. Writes after that copy are lost, and a store's revision jumps.
`

/** Accepts the rollback in directories that the caller has locked. This deletes no data, so it asks for no confirmation. */
export async function recoverRollback(directories: readonly string[], flags: RecoverFlags, io: Io): Promise<ExitCode> {
  if (flags.force === true || flags.bumpRevision !== undefined || flags.markCompacted === true)
    throw new UsageError('--accept-rollback keeps the cluster, and cannot be combined with --force, --bump-revision or --mark-compacted')
  const clusterId = await commonCluster(directories)
  if (flags.yes !== undefined && flags.yes !== clusterId)
    throw new UsageError(`--yes must be the id of the cluster, ${clusterId}; nothing was changed`)
  const accepted = flags.dryRun !== true
  if (accepted) for (const directory of directories) await accept(directory)
  const summary = `${accepted ? 'Accepted' : 'Would accept'} the rollback of cluster ${clusterId} in ${escapeControl(directories.join(', '))}.`
  await io.out(commonOptions(flags, io).output === 'json' ? json({ clusterId, directories, accepted }) : `${summary}\n${NEXT}`)
  return EXIT.ok
}

async function accept(directory: string): Promise<void> {
  // Only a store has revisions. Write this first, so that an interrupted command cannot let the member start without it.
  if (await fileSystem.exists(`${directory}/tables`)) await writeRevisionFloor(fileSystem, directory, Date.now())
  await acceptRollback({ fileSystem, directory, crc32 })
}

async function commonCluster(directories: readonly string[]): Promise<string> {
  const ids = new Set<string>()
  for (const directory of directories) {
    await requireMember(directory)
    ids.add(formatId((await readIdentity(fileSystem, directory, crc32)).clusterId))
  }
  const list = [...ids].join(', ')
  if (ids.size === 1) return list
  throw new BalsaError('IDENTITY_MISMATCH', `the directories belong to different clusters: ${list}`, {
    hint: 'Give the directories of one cluster only.',
  })
}
