/** Converts a Balsa state to the buckets of etcd's database. The header of etcd-snapshot.ts in the `balsa` package describes them. */
import { ACCESSES, type AuthState, keyFromString, type Role, type StateExport, type User } from '@balsa/machine/internal'
import { authpb, mvccpb } from '@balsa/proto'
import type { BoltEntry } from './bolt-writer.js'

/** Added to the exported auth revision. etcd refuses JWTs with a lower revision, so this revokes even JWTs issued after the backup. */
const AUTH_REVISION_BUMP = 1_000_000_000

const entry = (key: string, value: Uint8Array): BoltEntry => [Buffer.from(key), value]

function u64(value: number | bigint): Buffer {
  const bytes = Buffer.allocUnsafe(8)
  bytes.writeBigUInt64BE(BigInt.asUintN(64, BigInt(value)))
  return bytes
}

function revisionKey(revision: number, place = 0, isDeletion = false): Buffer {
  const bytes = Buffer.allocUnsafe(isDeletion ? 18 : 17).fill('t')
  bytes.writeBigUInt64BE(BigInt(revision), 0)
  bytes.write('_', 8)
  bytes.writeBigUInt64BE(BigInt(place), 9)
  return bytes
}

const varint = (value: bigint): number[] => (value < 0x80n ? [Number(value)] : [Number(value & 0x7fn) | 0x80, ...varint(value >> 7n)])

/** Encodes one protobuf field. These messages are internal to etcd, so there is no generated codec. */
function field(number: number, value: bigint | string | Uint8Array): Buffer {
  if (typeof value === 'bigint') return Buffer.of(number << 3, ...varint(BigInt.asUintN(64, value)))
  const bytes = Buffer.from(value)
  return Buffer.concat([Buffer.of((number << 3) | 2, ...varint(BigInt(bytes.length))), bytes])
}

function* keyEntries(state: StateExport): Generator<BoltEntry> {
  let [last, place] = [1, 0]
  for (const { revision, key, record } of state.changes()) {
    place = revision === last ? place + 1 : 0
    last = revision
    yield [revisionKey(revision, place, record === undefined), mvccpb.encodeKeyValue({ ...record, key: keyFromString(key) })]
  }
  // Add an empty entry at the current revision, as `etcdutl snapshot restore --bump-revision` does: etcd uses the last entry's revision.
  if (last < state.counters.revision) yield [revisionKey(state.counters.revision), new Uint8Array(0)]
}

function* leaseEntries(state: StateExport): Generator<BoltEntry> {
  for (const { id, ttlMs, endsAtMs } of state.leases()) {
    // etcd ignores field 15. With it, a restore into Balsa does not restart the key's remaining time.
    const end = endsAtMs === null ? [] : [field(15, BigInt(endsAtMs))]
    yield [u64(id), Buffer.concat([field(1, id), field(2, BigInt(Math.max(1, Math.ceil(ttlMs / 1000)))), ...end])]
  }
}

/** Encodes a user. Field 4 holds `no_password`. A scrypt hash is kept for a restore into Balsa, although etcd cannot check it. */
const userFields = ({ passwordHash, roles }: User): Buffer[] => [
  field(2, passwordHash),
  ...roles
    .map((role) => Buffer.from(role))
    .sort((a, b) => a.compare(b))
    .map((role) => field(3, role)),
  field(4, field(1, BigInt(passwordHash.length === 0))),
]

const roleFields = (role: Role): Buffer[] =>
  role.map(({ access, key, rangeEnd }) => field(2, authpb.encodePermission({ permType: ACCESSES.indexOf(access), key, rangeEnd })))

const named = <Value>(all: ReadonlyMap<string, Value>, fieldsOf: (value: Value) => Buffer[]): readonly BoltEntry[] =>
  [...all].map(([name, value]) => entry(name, Buffer.concat([field(1, name), ...fieldsOf(value)]))).sort(([a], [b]) => Buffer.compare(a, b))

/** Returns the buckets in ascending order. `etcdutl snapshot restore` fills in the members and the log position. */
export function bucketsOf(state: StateExport, auth: AuthState): Readonly<Record<string, Iterable<BoltEntry>>> {
  const { compactedRevision } = state.counters
  const compaction = compactedRevision === 0 ? [] : ['finishedCompactRev', 'scheduledCompactRev']
  return {
    alarm: [],
    auth: [
      entry('authEnabled', Buffer.of(Number(auth.enabled))),
      entry('authRevision', u64(auth.revision === 0 ? 1 : auth.revision + AUTH_REVISION_BUMP)),
    ],
    authRoles: named(auth.roles, roleFields),
    authUsers: named(auth.users, userFields),
    cluster: [],
    key: keyEntries(state),
    lease: leaseEntries(state),
    members: [],
    members_removed: [],
    meta: compaction.map((key) => entry(key, revisionKey(compactedRevision))),
  }
}
