/**
 * Reads and verifies backup files, as `balsactl snapshot save` and `etcdctl snapshot save` write them. A Balsa backup is the state, zero
 * padding to a multiple of 512 bytes whose last eight hold the state's length, and the SHA-256 of all that. An etcd snapshot is a bbolt
 * file followed by its SHA-256.
 */
import { createHash, createHmac, type Hash } from 'node:crypto'
import { createReadStream, existsSync } from 'node:fs'
import { open, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { readSnapshotHead, SNAPSHOT_HEAD_BYTES, type SnapshotHead } from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import { isMachineBackup, readBackupHeader } from '../replica/backup-format.js'
import { isBolt } from './bolt-file.js'

export const HASH_BYTES = 32
const BLOCK_BYTES = 512
const LENGTH_BYTES = 8
/** The magic numbers of compressed files. */
const COMPRESSORS = [
  ['1f8b08', 'gzip'],
  ['28b52ffd', 'zstd'],
  ['fd377a585a', 'xz'],
  ['425a68', 'bzip2'],
  ['504b0304', 'zip'],
] as const

export interface SavedSnapshot {
  readonly head: SnapshotHead
  readonly fileBytes: number
  /** The SHA-256 of the file without its checksum trailer, in hexadecimal. */
  readonly sha256: string
  /** True for an etcd snapshot with authentication enabled. All members then derive the token secret from the file. */
  readonly derivesSecret: boolean
  /** True for a backup of `replicate` or `Replica.open`, which has no keys or revisions. */
  readonly isReplicatedValue?: boolean
  /** True for a backup of `Replica.open` or of a group. */
  readonly isMachineState?: boolean
  /** The name of the group that the backup is of, if it says. */
  readonly group?: string | undefined
  /** Streams the state in the form that a state machine restores. Converting an etcd snapshot uses the temporary directory `scratch`. */
  chunks(scratch: string): AsyncIterable<Uint8Array>
}

const refused = (path: string, why: string, hint: string): BalsaError => new BalsaError('INVALID', `${path} ${why}`, { hint })
const DAMAGED_HINT = 'The file is corrupt or incomplete. Use another copy.'

/** Opens a backup and verifies the whole file. Throws INVALID (refused) or NEWER_VERSION. `skipHashCheck` applies only to etcd files. */
export async function readSaved(path: string, skipHashCheck = false): Promise<SavedSnapshot> {
  await requireRegularFile(path)
  const file = await open(path, 'r')
  try {
    const { size } = await file.stat()
    const first = Buffer.alloc(Math.min(size, SNAPSHOT_HEAD_BYTES))
    await file.read(first, 0, first.length, 0)
    const tool = COMPRESSORS.find(([magic]) => first.toString('hex', 0, 8).startsWith(magic))?.[1]
    if (tool !== undefined) throw refused(path, `is compressed with ${tool}`, 'Decompress it first.')
    if (isBolt(first)) {
      const trailer = Buffer.alloc(size % BLOCK_BYTES === HASH_BYTES ? HASH_BYTES : 0)
      await file.read(trailer, 0, trailer.length, size - trailer.length)
      return await readEtcd(path, size, trailer, skipHashCheck)
    }
    const hashed = size - HASH_BYTES
    if (hashed < BLOCK_BYTES || hashed % BLOCK_BYTES !== 0)
      throw refused(path, 'is not a complete snapshot: its length is invalid', DAMAGED_HINT)
    const end = Buffer.alloc(LENGTH_BYTES + HASH_BYTES)
    await file.read(end, 0, end.length, hashed - LENGTH_BYTES)
    const sha256 = await hashOf(path, hashed)
    if (!sha256.equals(end.subarray(LENGTH_BYTES))) throw refused(path, 'does not match its own SHA-256', DAMAGED_HINT)
    const stateBytes = Number(end.readBigUInt64BE(0))
    if (stateBytes > hashed - LENGTH_BYTES || stateBytes === 0) throw refused(path, 'is not a snapshot of Balsa or etcd', DAMAGED_HINT)
    const header = readBackupHeader(first)
    const start = header?.bytes ?? 0
    return {
      head:
        header === null
          ? parsed(path, () => readSnapshotHead(first))
          : { appliedIndex: header.index, revision: header.index, timeMs: header.timeMs, keys: 0, dataBytes: stateBytes },
      isReplicatedValue: header !== null,
      isMachineState: header !== null && isMachineBackup(first),
      group: header?.group,
      derivesSecret: false,
      fileBytes: size,
      sha256: sha256.toString('hex'),
      chunks: () => (start === stateBytes ? Readable.from([]) : createReadStream(path, { start, end: stateBytes - 1 })),
    }
  } finally {
    await file.close()
  }
}

/** A backup is read twice, to verify it and to restore it, so a pipe cannot serve. */
async function requireRegularFile(path: string): Promise<void> {
  const found = await stat(path)
  if (found.isFile()) return
  if (!found.isDirectory())
    throw refused(path, 'is a pipe or a device, not a regular file', 'Write the snapshot to a file, and name that file.')
  const database = join(path, 'member', 'snap', 'db')
  if (!existsSync(database)) throw refused(path, 'is a directory, not a snapshot file', 'Name a file that snapshot save has written.')
  throw refused(
    path,
    "is etcd's data directory, not a snapshot file",
    `Use etcdctl snapshot save. If etcd no longer runs, name ${database} and pass --skip-hash-check; that file may lack the newest writes.`,
  )
}

async function readEtcd(path: string, size: number, trailer: Buffer, skipHashCheck: boolean): Promise<SavedSnapshot> {
  if (trailer.length === 0 && !skipHashCheck)
    throw refused(
      path,
      'is an etcd database without a checksum',
      'Use etcdctl snapshot save, or pass --skip-hash-check for a file copied from a stopped member.',
    )
  const sha256 = await hashOf(path, size - trailer.length)
  if (!skipHashCheck && !sha256.equals(trailer)) throw refused(path, 'does not match its own SHA-256', DAMAGED_HINT)
  const { convertEtcdSnapshot, inspectEtcdSnapshot } = await import('./etcd-snapshot.js')
  const { head, authEnabled } = parsed(path, () => inspectEtcdSnapshot(path))
  async function* chunks(scratch: string): AsyncGenerator<Uint8Array> {
    // Use an HMAC of the file as the token secret: its plain SHA-256 is printed, so it is not secret. The file contains random password
    // salts, so the HMAC cannot be guessed.
    yield* convertEtcdSnapshot(path, scratch, await hashOf(path, size, createHmac('sha256', 'balsa token secret')))
  }
  return { head, fileBytes: size, sha256: sha256.toString('hex'), derivesSecret: authEnabled, chunks }
}

function parsed<Result>(path: string, read: () => Result): Result {
  try {
    return read()
  } catch (cause) {
    if (!(cause instanceof BalsaError) || cause.code !== 'MALFORMED') throw cause
    throw new BalsaError('INVALID', `cannot read the snapshot ${path}: ${cause.message}`, { cause, hint: DAMAGED_HINT })
  }
}

async function hashOf(path: string, bytes: number, hash: Hash | ReturnType<typeof createHmac> = createHash('sha256')): Promise<Buffer> {
  for await (const chunk of createReadStream(path, { end: bytes - 1 }) as AsyncIterable<Buffer>) hash.update(chunk)
  return hash.digest()
}
