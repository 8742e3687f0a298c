/**
 * The contents of an etcd snapshot, by bucket. Members and alarms are not imported.
 *
 *     key        u64be revision | '_' | u64be sub-revision | 't' for a deletion  ->  mvccpb.KeyValue
 *     meta       finishedCompactRev, scheduledCompactRev  ->  a revision, as above
 *     lease      protobuf: 1 id, 2 TTL in seconds; only from Balsa: 15 the Unix ms at which an expiring key ends
 *     auth       authEnabled  ->  u8; authRevision  ->  u64be
 *     authUsers  protobuf: 1 name, 2 bcrypt hash, 3 roles
 *     authRoles  protobuf: 1 name, 2 authpb.Permission
 */
import { rm } from 'node:fs/promises'
import { NodeFileSystem } from '@balsa/host'
import { DiskBackend } from '@balsa/host/internal'
import {
  ACCESSES,
  type AuthState,
  compareBytes,
  type ImportedChange,
  type ImportedLease,
  importState,
  keyToString,
  type Permission,
  type Role,
  type SnapshotHead,
  type User,
} from '@balsa/machine/internal'
import { authpb, mvccpb } from '@balsa/proto'
import { Reader } from '@balsa/proto/internal'
import { BalsaError } from '@balsa/raft'
import { BoltFile } from './bolt-file.js'

const REVISION_BYTES = 17
/** Added to etcd's auth revision. The next password change then also revokes JWTs that etcd issued after the snapshot was taken. */
const AUTH_REVISION_BUMP = 1_000_000_000
const EMPTY = new Uint8Array(0)

function revisionOf(bytes: Buffer): number {
  const revision = bytes.length < REVISION_BYTES ? Number.NaN : Number(bytes.readBigUInt64BE(0))
  if (!Number.isSafeInteger(revision)) throw new BalsaError('MALFORMED', 'a revision is invalid or above 2^53')
  return revision
}

/** Yields the key history. An entry without a key, left by `etcdutl snapshot restore --bump-revision`, only advances the revision. */
function* changesOf(file: BoltFile): Generator<ImportedChange> {
  for (const [name, bytes] of file.entries('key')) {
    const pair = mvccpb.decodeKeyValue(bytes)
    const [revision, isDeletion] = [revisionOf(name), name.length > REVISION_BYTES || pair.key.length === 0]
    if (!isDeletion && (pair.modRevision !== revision || pair.createRevision < 1 || pair.createRevision > revision || pair.version < 1))
      throw new BalsaError('MALFORMED', `the entry at revision ${revision} has impossible metadata`)
    yield { revision, key: keyToString(pair.key), record: isDeletion ? null : pair }
  }
}

/** Returns the compacted revision. A scheduled compaction counts too, because it may already have removed versions. */
function compactedRevisionOf(file: BoltFile): number {
  const stored = ['finishedCompactRev', 'scheduledCompactRev'].map((key) => file.get('meta', key))
  return Math.max(...stored.map((bytes) => (bytes === undefined ? 0 : revisionOf(bytes))))
}

/** Parses a protobuf message into its fields by number. These messages are internal to etcd, so there is no generated codec. */
function fieldsOf(message: Uint8Array): { readonly numbers: Record<number, bigint>; readonly bytes: Record<number, Uint8Array[]> } {
  const numbers: Record<number, bigint> = {}
  const bytes: Record<number, Uint8Array[]> = {}
  for (const reader = new Reader(message, 'etcd record'); reader.more();) {
    const tag = reader.tag()
    if ((tag & 7) === 0) numbers[tag >>> 3] = reader.int64Big()
    else if ((tag & 7) === 2) (bytes[tag >>> 3] ??= []).push(reader.bytes())
    else reader.skip(tag, new Set())
  }
  return { numbers, bytes }
}

function* leasesOf(file: BoltFile): Generator<ImportedLease> {
  for (const [, bytes] of file.entries('lease')) {
    const { 1: id = 0n, 2: seconds = 0n, 15: end } = fieldsOf(bytes).numbers
    yield { id, ttlMs: 1000 * Math.max(1, Number(seconds)), endsAtMs: Number.isSafeInteger(Number(end)) ? Number(end) : null }
  }
}

function permissionOf(bytes: Uint8Array): Permission {
  const { permType, key, rangeEnd } = authpb.decodePermission(bytes)
  const access = ACCESSES[permType]
  if (access === undefined) throw new BalsaError('MALFORMED', `a permission has the unknown type ${permType}`)
  return { access, key, rangeEnd }
}

const isAuthEnabled = (file: BoltFile): boolean => file.get('auth', 'authEnabled')?.[0] === 1

function authRevisionOf(file: BoltFile): number {
  const bytes = file.get('auth', 'authRevision')
  const revision = bytes === undefined ? 1 : bytes.length === 8 ? Number(bytes.readBigUInt64BE(0)) : Number.NaN
  if (!Number.isSafeInteger(2 * revision)) throw new BalsaError('MALFORMED', 'the auth revision is invalid')
  return revision
}

function authOf(file: BoltFile, secret: Uint8Array): AuthState {
  // etcd does not record when each password was set. Use its auth revision instead, since etcd refuses every token older than that.
  const passwordRevision = authRevisionOf(file)
  const users = new Map<string, User>()
  for (const [name, user] of file.entries('authUsers')) {
    const { 2: hashes = [], 3: granted = [] } = fieldsOf(user).bytes
    const names = granted.map((role) => Buffer.from(role).toString()).sort()
    users.set(name.toString(), { passwordHash: hashes[0] ?? EMPTY, passwordRevision, roles: names })
  }
  const roles = new Map<string, Role>()
  for (const [name, role] of file.entries('authRoles')) {
    const permissions = (fieldsOf(role).bytes[2] ?? []).map(permissionOf)
    roles.set(
      name.toString(),
      permissions.sort((a, b) => compareBytes(a.key, b.key) || compareBytes(a.rangeEnd, b.rangeEnd)),
    )
  }
  const enabled = isAuthEnabled(file)
  const wasUsed = enabled || users.size + roles.size > 0 || passwordRevision > 1
  return { enabled, revision: wasUsed ? passwordRevision + AUTH_REVISION_BUMP : 0, secret: enabled ? secret : EMPTY, users, roles }
}

/** Reads and validates the whole file. Throws MALFORMED (refused). */
export function inspectEtcdSnapshot(path: string): { readonly head: SnapshotHead; readonly authEnabled: boolean } {
  const file = new BoltFile(path)
  try {
    if (!file.has('key') || !file.has('meta')) throw new BalsaError('MALFORMED', 'it is a bbolt file of another program')
    const sizes = new Map<string, number>()
    let [newest, dataBytes] = [Math.max(1, compactedRevisionOf(file)), 0]
    for (const { revision, key, record } of changesOf(file)) {
      newest = Math.max(newest, revision)
      if (record === null) sizes.delete(key)
      else sizes.set(key, key.length + record.value.length)
    }
    for (const size of sizes.values()) dataBytes += size
    return { head: { appliedIndex: 1, timeMs: 0, revision: newest, keys: sizes.size, dataBytes }, authEnabled: isAuthEnabled(file) }
  } finally {
    file.close()
  }
}

/** Yields the snapshot as a state stream. `scratch` is a temporary directory to create, and `secret` is the key for signing tokens. */
export async function* convertEtcdSnapshot(path: string, scratch: string, secret: Uint8Array): AsyncGenerator<Uint8Array> {
  const file = new BoltFile(path)
  let backend: DiskBackend | undefined
  try {
    await rm(scratch, { recursive: true, force: true })
    backend = await DiskBackend.open({ fileSystem: new NodeFileSystem(), directory: scratch })
    const compactedRevision = compactedRevisionOf(file)
    yield* importState({ changes: changesOf(file), compactedRevision, leases: leasesOf(file), auth: authOf(file, secret) }, backend)
  } finally {
    file.close()
    await backend?.close()
    await rm(scratch, { recursive: true, force: true })
  }
}
