/**
 * Ownership and permissions of a data directory. Container volumes often belong to another user or are group-writable, so those are
 * accepted: Balsa restricts what it owns and warns about the rest.
 */
import { closeSync, constants, fchmodSync, fstatSync, openSync, type Stats } from 'node:fs'
import { dirname, join } from 'node:path'
import { BalsaError } from '@balsa/raft'
import { codeOf, messageOf, shellWord } from '@balsa/util/internal'
import { requireNodeRelease } from '../runtime/node-release.js'
import { requireFsync } from '../runtime/permissions.js'
import { BLOCKING_CALLS } from './file-calls.js'
import { isClaim } from './lock-claim.js'
import { fileSystemOn } from './node-file-system.js'
import * as fs from './without-pool.js'

/** See sockets-directory.ts. */
export const SOCKETS_FOLDER = 'balsa-sockets'

const OPEN_TO_OTHERS = 0o077
const WRITABLE_BY_OTHERS = 0o022
const STICKY = 0o1000
const OWN_ENTRY =
  /^(?:(?:applied|former-addresses|identity|kind|other-cluster|peers|peer-positions|revision-floor)(?:\.tmp|\.damaged)?|tables|store-\d+(?:\.damaged)?|(?:wal|snap(?:shot)?|lock)-[\da-f]+(?:[-.].*)?)$/
const VOLUME_ENTRY =
  /^(?:lost\+found|\.(?:gitignore|snapshots?|zfs|DS_Store|fseventsd|Trashes|Spotlight-V100)|System Volume Information|\$RECYCLE\.BIN)$/

/** Whether this is `.gitignore`, or an entry that file systems create in a volume's root. A directory with only these counts as empty. */
export const isVolumeEntry = (name: string): boolean => VOLUME_ENTRY.test(name)

/** Returns the effective user ID, or undefined on Windows, where ACLs apply and a file's owner and mode mean nothing. */
const currentUser = (): number | undefined => (process.platform === 'win32' ? undefined : process.geteuid?.())

const ownership = ({ uid, gid, mode }: Stats): string => `owner ${uid}, group ${gid}, mode ${(mode & 0o7777).toString(8).padStart(4, '0')}`

const unusable = (directory: string, reason: string, hint: string): BalsaError =>
  new BalsaError('DATA_DIRECTORY', `cannot use data directory ${directory}: ${reason}`, { hint })

/** Throws if an ancestor of `path` is a file. Windows reports such a path as merely missing. */
async function requireNoFileAbove(path: string): Promise<void> {
  for (let above = dirname(path); above !== dirname(above); above = dirname(above)) {
    const stats = await fs.stat(above).catch(() => null)
    if (stats?.isDirectory() === false) throw unusable(path, `${above} is not a directory`, 'Check the path.')
    if (stats !== null) return
  }
}

/** Returns the directory to work in. A symbolic link is resolved once, so changing it later cannot redirect a running member. */
export async function resolveDirectory(path: string, { create }: { readonly create: boolean }): Promise<string> {
  requireNodeRelease()
  requireFsync()
  const found = await fs.lstat(path).catch((cause: unknown) => {
    if (codeOf(cause) === 'ENOENT') return null
    throw unusable(path, messageOf(cause), 'Check the path and its permissions.')
  })
  if (found === null && !create) throw unusable(path, 'it does not exist', "Pass the member's --data-dir.")
  if (found === null) {
    await requireNoFileAbove(path)
    await fileSystemOn({ calls: BLOCKING_CALLS }).makeDirectory(path)
  }
  const stats = await fs.stat(path).catch((cause: unknown) => {
    throw unusable(path, `the symbolic link cannot be followed (${String(codeOf(cause))})`, 'Mount or create its target.')
  })
  if (!stats.isDirectory()) throw unusable(path, 'it is not a directory', 'Pass a directory, or a path that does not exist yet.')
  await fs.access(path, constants.R_OK | constants.W_OK | constants.X_OK).catch((cause: unknown) => {
    if (codeOf(cause) === 'EROFS') throw unusable(path, 'the file system is read-only', 'Mount it read-write.')
    throw unusable(
      path,
      `user ${currentUser() ?? 'account'} cannot read and write it (${ownership(stats)})`,
      'Run as its owner, or give this user access (chown; in Kubernetes, securityContext.fsGroup).',
    )
  })
  return found?.isSymbolicLink() === true ? fs.realpath(path) : path
}

/** Makes Balsa's files private, and returns warnings about what other users can still access. The caller holds the directory lock. */
export async function restrictAccess(directory: string): Promise<string[]> {
  const user = currentUser()
  if (user === undefined) return []
  if (user === 0) await refuseRootOnUserData(directory)
  const names = (await fs.readdir(directory)).filter((name) => !isVolumeEntry(name) && name !== SOCKETS_FOLDER)
  const own = names.filter((name) => OWN_ENTRY.test(name))
  const before = await fs.stat(directory)
  // A directory that also serves another purpose, such as /tmp or a project folder, keeps its mode.
  const isDedicated = (before.mode & STICKY) === 0 && own.length === names.length
  const stats = isDedicated ? restrict(directory, before, user) : before
  const warnings: string[] = []
  if ((stats.mode & WRITABLE_BY_OTHERS) !== 0 || stats.uid !== user) {
    warnings.push(
      `other users can delete or replace files in data directory ${directory} (${ownership(stats)}); ` +
        `unless the volume is private to this member, use a directory with owner ${user} and mode 0700`,
    )
  }
  const exposed = await restrictEntries(
    directory,
    own.filter((name) => !isClaim(name)),
    user,
  )
  if (exposed.length > 0 && (stats.mode & OPEN_TO_OTHERS) !== 0) {
    warnings.push(`cannot make ${exposed.length} data file(s) private, for example ${exposed[0]}; make user ${user} their owner`)
  }
  return warnings
}

/** Refuses to run as root on another user's data, because that user could not open the private files that root creates. */
async function refuseRootOnUserData(directory: string): Promise<void> {
  const owner = (await fs.lstat(join(directory, 'identity')).catch(() => null))?.uid ?? 0
  if (owner === 0) return
  // Do not refuse if even our new lock file has that owner: some mounts (root squashing, desktop sharing) report one owner for all files.
  const lock = (await fs.readdir(directory)).find((name) => name.startsWith(`lock-${process.pid}-`))
  if (lock !== undefined && (await fs.lstat(join(directory, lock))).uid === owner) return
  throw unusable(
    directory,
    `its data belongs to user ${owner}, who could not open files written by root`,
    `Run as that user: sudo -u '#${owner}' COMMAND. To run the member as root from now on: chown -R 0 ${shellWord(directory)}`,
  )
}

/** Makes the entries private, recursively, and returns the paths that other users can still access. */
async function restrictEntries(directory: string, names: readonly string[], user: number): Promise<string[]> {
  const exposed: string[] = []
  for (const name of names) {
    const path = join(directory, name)
    const stats = await fs.lstat(path).catch(() => null)
    if (stats === null) continue
    if (stats.isSymbolicLink() && stats.uid !== user && stats.uid !== 0)
      throw unusable(directory, `${name} is a symbolic link created by user ${stats.uid}`, 'Remove the link.')
    if (!stats.isFile() && !stats.isDirectory()) continue
    if ((restrict(path, stats, user).mode & OPEN_TO_OTHERS) !== 0) exposed.push(path)
    if (stats.isDirectory()) exposed.push(...(await restrictEntries(path, await fs.readdir(path).catch(() => []), user)))
  }
  return exposed
}

/** Removes group and other permissions, and returns the resulting stats, because some file systems refuse or ignore chmod. */
function restrict(path: string, stats: Stats, user: number): Stats {
  if (stats.uid !== user || (stats.mode & OPEN_TO_OTHERS) === 0) return stats
  let descriptor: number | undefined
  try {
    descriptor = openSync(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK)
    fchmodSync(descriptor, stats.mode & 0o7700)
    return fstatSync(descriptor)
  } catch {
    return stats
  } finally {
    if (descriptor !== undefined) closeSync(descriptor)
  }
}
