/**
 * Keeps the log segments in a separate directory. Two files tie it to the data directory:
 *
 *  - `wal-dir`, next to the snapshots, holds the WAL directory's path. Offline tools find the log through it.
 *  - `owner-<cluster>-<member>-<incarnation>`, an empty file next to the segments, shows that the right volume is mounted.
 *
 * A log is always created in the data directory and then moved, so new, restored and existing members share one code path. A move claims
 * the directory, copies the segments, records the path and removes the originals. Nothing is appended until then, so it can be repeated.
 */
import { bytesEqual, BalsaError } from '@balsa/util/internal'
import type { FileSystem } from '../ports/file-system.js'
import { formatId } from '../base/types.js'
import { withFile } from '../ports/with-file.js'
import { homeOf, type StoredIdentity } from './identity-file.js'
import { readFile, replaceFile } from './replace-file.js'
import { isSegmentName, isSpareName } from './segment.js'
import { syncOrFail } from './spare-pool.js'

const POINTER_NAME = 'wal-dir'

const ownerName = ({ clusterId, memberId, incarnation }: StoredIdentity): string =>
  `owner-${formatId(clusterId)}-${formatId(memberId)}-${formatId(incarnation)}`

async function recordedPath(fileSystem: FileSystem, home: string): Promise<string | null> {
  const path = `${home}/${POINTER_NAME}`
  return (await fileSystem.exists(path)) ? new TextDecoder().decode(await readFile(fileSystem, path)).replace(/\r?\n$/, '') : null
}

/** The directory that holds the segments of the store in `home`. Changes nothing. Throws DATA_DIRECTORY (fatal) if it is gone. */
export async function findLogDirectory(fileSystem: FileSystem, home: string, identity: StoredIdentity): Promise<string> {
  const recorded = await recordedPath(fileSystem, home)
  if (recorded === null) return home
  await requireOwner(fileSystem, recorded, recorded, identity)
  return homeOf(recorded, identity.home)
}

async function requireOwner(fileSystem: FileSystem, walDirectory: string, recorded: string, identity: StoredIdentity): Promise<void> {
  if (await fileSystem.exists(`${homeOf(walDirectory, identity.home)}/${ownerName(identity)}`)) return
  throw new BalsaError('DATA_DIRECTORY', `the WAL directory ${walDirectory} does not hold the log of this member`, {
    hint: `The log was last in ${recorded}. Mount that volume or correct --wal-dir. If the log is lost, run balsactl member replace.`,
  })
}

/** Throws DATA_DIRECTORY (fatal) if `directory` holds a log other than that of `owner`. */
export async function refuseForeignLog(fileSystem: FileSystem, directory: string, owner = ''): Promise<void> {
  const names = (await fileSystem.exists(directory)) ? await fileSystem.list(directory) : []
  const isForeign = (name: string): boolean =>
    name.startsWith('owner-') ? name !== owner : (isSegmentName(name) || name.endsWith('.wal')) && !names.includes(owner)
  const foreign = names.find(isForeign)
  if (foreign === undefined) return
  throw new BalsaError('DATA_DIRECTORY', `the WAL directory ${directory} belongs to another data directory: it holds ${foreign}`, {
    hint: 'Check --data-dir, or give this member an empty --wal-dir of its own.',
  })
}

/** Returns the directory of the segments, after moving them to `walDirectory` if necessary. Throws DATA_DIRECTORY (fatal). */
export async function placeLog(fileSystem: FileSystem, home: string, identity: StoredIdentity, walDirectory?: string): Promise<string> {
  const recorded = await recordedPath(fileSystem, home)
  if (walDirectory === undefined) {
    if (recorded === null) return home
    // Refuse instead of following the recorded path, or a copy of the data directory could write to the original's log.
    throw new BalsaError('DATA_DIRECTORY', `${home} keeps its log in ${recorded}, but no WAL directory is configured`, {
      hint: `Start the member with --wal-dir ${recorded}.`,
    })
  }
  const target = homeOf(walDirectory, identity.home)
  if (recorded === null) await claim(fileSystem, target, ownerName(identity))
  else await requireOwner(fileSystem, walDirectory, recorded, identity)
  // Open the owner file once, because a running member watches only the files that it has opened.
  await (await fileSystem.open(`${target}/${ownerName(identity)}`, 'read')).close()
  await fileSystem.syncDirectory(target)
  const names = await fileSystem.list(home)
  // Move nothing if both paths lead to the same directory, in which case the owner file is listed here too.
  const moving = names.includes(ownerName(identity)) ? [] : names.filter((name) => isSegmentName(name) || isSpareName(name))
  for (const name of moving.filter(isSegmentName)) await copySegment(fileSystem, home, target, name)
  if (recorded !== walDirectory) await replaceFile(fileSystem, home, POINTER_NAME, new TextEncoder().encode(`${walDirectory}\n`))
  for (const name of moving) await fileSystem.remove(`${home}/${name}`)
  await fileSystem.syncDirectory(home)
  return target
}

async function claim(fileSystem: FileSystem, directory: string, owner: string): Promise<void> {
  await refuseForeignLog(fileSystem, directory, owner)
  await fileSystem.makeDirectory(directory)
  const path = `${directory}/${owner}`
  if (!(await fileSystem.exists(path))) await (await fileSystem.open(path, 'create')).close()
  // Check again: if two members claim the directory at the same time, at least one sees the other here.
  await refuseForeignLog(fileSystem, directory, owner)
}

async function copySegment(fileSystem: FileSystem, from: string, to: string, name: string): Promise<void> {
  // Sync the original first. Its last sync marker may not be durable, and a power loss must not make it differ from the copy.
  await withFile(fileSystem.open(`${from}/${name}`, 'readwrite'), async (original) => syncOrFail(original))
  const bytes = await readFile(fileSystem, `${from}/${name}`)
  if (!(await fileSystem.exists(`${to}/${name}`))) return replaceFile(fileSystem, to, name, bytes)
  const copy = await readFile(fileSystem, `${to}/${name}`)
  if (bytesEqual(copy, bytes)) return
  throw new BalsaError('DATA_DIRECTORY', `${from} and ${to} hold different versions of ${name}`, {
    hint: 'One of them is an older copy. Keep the segments that the member wrote last and move the others away.',
  })
}
