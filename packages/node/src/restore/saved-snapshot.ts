/**
 * Reads and verifies backup files, as `balsactl snapshot save` and `etcdctl snapshot save` write them. A Balsa backup is the state, zero
 * padding to a multiple of 512 bytes whose last eight hold the state's length, and the SHA-256 of all that. An etcd snapshot is a bbolt
 * file followed by its SHA-256.
 */
import { createHash, createHmac } from 'node:crypto'
import { createReadStream, existsSync } from 'node:fs'
import { open, stat } from 'node:fs/promises'
import { join } from 'node:path'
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
  /**
   * Streams the state in the form that a state machine restores. Converting an etcd snapshot uses the temporary directory `scratch`.
   * Throws INVALID in place of the last chunk if the file has changed since it was verified.
   */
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
    // Hash the very bytes that the header is read from, because the file may have changed since.
    const sha256 = await hashOf(path, hashed, first.subarray(0, hashed))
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
      chunks: () => lastOnlyAtEnd(verifiedRange(path, { start, end: stateBytes }, hashed, sha256)),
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
  async function* converted(scratch: string): AsyncGenerator<Uint8Array> {
    // Use an HMAC of the file as the token secret: its plain SHA-256 is printed, so it is not secret. The file contains random password
    // salts, so the HMAC cannot be guessed.
    const secret = createHmac('sha256', 'balsa token secret')
    const hashed = size - trailer.length
    for await (const chunk of verifiedRange(path, { start: 0, end: hashed }, hashed, sha256)) secret.update(chunk)
    yield* convertEtcdSnapshot(path, scratch, secret.update(trailer).digest())
    // The conversion reads pages in any order, so it cannot hash them itself.
    if (!sha256.equals(await hashOf(path, hashed))) throw changed(path)
  }
  const chunks = (scratch: string): AsyncIterable<Uint8Array> => lastOnlyAtEnd(converted(scratch))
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

const changed = (path: string): BalsaError =>
  refused(path, 'has changed since it was verified', 'Try again with a copy that no other program writes to.')

async function* bytesOf(path: string, start: number, end: number): AsyncGenerator<Buffer> {
  if (start < end) yield* createReadStream(path, { start, end: end - 1 })
}

/** Hashes the file's first `bytes`. `known` is a prefix of them that the caller has read already. */
async function hashOf(path: string, bytes: number, known: Uint8Array = new Uint8Array()): Promise<Buffer> {
  const hash = createHash('sha256').update(known)
  for await (const chunk of bytesOf(path, known.length, bytes)) hash.update(chunk)
  return hash.digest()
}

/** Reads the file's first `hashed` bytes, and yields those in the range. Then throws INVALID unless they all have this SHA-256. */
async function* verifiedRange(
  path: string,
  { start, end }: { readonly start: number; readonly end: number },
  hashed: number,
  sha256: Buffer,
): AsyncGenerator<Uint8Array> {
  const hash = createHash('sha256')
  let position = 0
  for await (const chunk of bytesOf(path, 0, hashed)) {
    hash.update(chunk)
    const part = chunk.subarray(Math.max(0, start - position), Math.max(0, end - position))
    position += chunk.length
    if (part.length > 0) yield part
  }
  if (!sha256.equals(hash.digest())) throw changed(path)
}

/** Holds back the last chunk until the source has ended, so that a reader that stops at its format's end still gets the source's error. */
async function* lastOnlyAtEnd(chunks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let held: Uint8Array | undefined
  for await (const chunk of chunks) {
    if (held !== undefined) yield held
    held = chunk
  }
  if (held !== undefined) yield held
}
