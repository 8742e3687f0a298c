/**
 * The encoding of users and roles: single changes in the log, and the whole state in the `meta` table and in snapshots.
 *
 *     state   varint revision | boolean enabled | bytes secret | varint users, each | varint roles, each
 *     user    string name | bytes password hash | varint password revision | varint roles | strings
 *     role    string name | varint permissions | per permission: u8 access | bytes key | bytes range end
 */
import { BalsaError } from '@balsa/raft'
import { ByteReader, ByteWriter, everyOf } from '@balsa/util/internal'
import type { TableReader, WriteBatch } from '../backend/backend.js'
import type { KeyRange } from './key-range.js'
import { ACCESSES, type AuthChange, type AuthState, NO_AUTH, type Permission, type Role, type User } from './auth-state.js'

/** The encoded number is the position + 1, so only append to this list. */
const CHANGES = everyOf<AuthChange['type']>()([
  'addUser',
  'setPassword',
  'deleteUser',
  'grantRole',
  'revokeRole',
  'addRole',
  'deleteRole',
  'grant',
  'revoke',
  'enable',
  'disable',
  'raiseRevision',
])

export function writeAuthChange(writer: ByteWriter, change: AuthChange): void {
  writer.u8(CHANGES.indexOf(change.type) + 1)
  if ('user' in change) writer.string(change.user)
  if ('role' in change) writer.string(change.role)
  if ('passwordHash' in change) writer.bytes(change.passwordHash)
  if (change.type === 'grant') writePermission(writer, change.permission)
  if (change.type === 'revoke') writeRange(writer, change.range)
  if (change.type === 'enable') writer.bytes(change.secret)
  if (change.type === 'raiseRevision') writer.varint(change.revision)
}

export function readAuthChange(reader: ByteReader): AuthChange {
  const type = CHANGES[reader.u8('change') - 1]
  // Throw VERSION_MISMATCH, which stops this member. MALFORMED would skip a command that newer members apply.
  if (type === undefined) throw new BalsaError('VERSION_MISMATCH', 'an unknown kind of user or role change')
  switch (type) {
    case 'addUser':
    case 'setPassword':
      return { type, user: reader.string('user'), passwordHash: reader.bytes('password').slice() }
    case 'deleteUser':
      return { type, user: reader.string('user') }
    case 'grantRole':
    case 'revokeRole':
      return { type, user: reader.string('user'), role: reader.string('role') }
    case 'addRole':
    case 'deleteRole':
      return { type, role: reader.string('role') }
    case 'grant':
      return { type, role: reader.string('role'), permission: readPermission(reader) }
    case 'revoke':
      return { type, role: reader.string('role'), range: readRange(reader) }
    case 'enable':
      return { type, secret: reader.bytes('secret').slice() }
    case 'disable':
      return { type }
    case 'raiseRevision':
      return { type, revision: reader.varint('revision') }
  }
}

function writeRange(writer: ByteWriter, { key, rangeEnd }: KeyRange): void {
  writer.bytes(key)
  writer.bytes(rangeEnd)
}

const readRange = (reader: ByteReader): KeyRange => ({ key: reader.bytes('key').slice(), rangeEnd: reader.bytes('range end').slice() })

function writePermission(writer: ByteWriter, permission: Permission): void {
  writer.u8(ACCESSES.indexOf(permission.access) + 1)
  writeRange(writer, permission)
}

function readPermission(reader: ByteReader): Permission {
  const access = ACCESSES[reader.u8('access') - 1]
  if (access === undefined) throw new BalsaError('VERSION_MISMATCH', 'an unknown permission type')
  return { access, ...readRange(reader) }
}

function writeUser(writer: ByteWriter, name: string, { passwordHash, passwordRevision, roles }: User): void {
  writer.string(name)
  writer.bytes(passwordHash)
  writer.varint(passwordRevision)
  writer.varint(roles.length)
  for (const role of roles) writer.string(role)
}

function writeRole(writer: ByteWriter, name: string, role: Role): void {
  writer.string(name)
  writer.varint(role.length)
  for (const permission of role) writePermission(writer, permission)
}

export function encodeAuth({ revision, enabled, secret, users, roles }: AuthState): Uint8Array {
  const writer = new ByteWriter(1024)
  writer.varint(revision)
  writer.boolean(enabled)
  writer.bytes(secret)
  writer.varint(users.size)
  // Sorted, so that equal states encode to equal bytes.
  for (const [name, user] of sorted(users)) writeUser(writer, name, user)
  writer.varint(roles.size)
  for (const [name, role] of sorted(roles)) writeRole(writer, name, role)
  return writer.take()
}

const sorted = <Value>(map: ReadonlyMap<string, Value>): readonly (readonly [string, Value])[] =>
  [...map].sort(([a], [b]) => (a < b ? -1 : 1))

/** Returns the growth of the encoded users and roles. It encodes only those that have changed. */
export const addedBytes = (before: AuthState, after: AuthState): number =>
  addedIn(before.users, after.users, writeUser) + addedIn(before.roles, after.roles, writeRole)

function addedIn<Value>(
  before: ReadonlyMap<string, Value>,
  after: ReadonlyMap<string, Value>,
  write: (writer: ByteWriter, name: string, value: Value) => void,
): number {
  if (before === after) return 0
  const [removed, added] = [new ByteWriter(), new ByteWriter()]
  for (const [name, value] of before) if (after.get(name) !== value) write(removed, name, value)
  for (const [name, value] of after) if (before.get(name) !== value) write(added, name, value)
  return added.length - removed.length
}

/** Throws MALFORMED for invalid bytes. */
export function decodeAuth(bytes: Uint8Array): AuthState {
  const reader = new ByteReader(bytes, 'users and roles')
  const revision = reader.varint('revision')
  const enabled = reader.boolean('enabled')
  const secret = reader.bytes('secret').slice()
  const users = new Map<string, User>()
  for (let left = reader.count('users', 4); left > 0; left--) {
    const name = reader.string('user')
    const passwordHash = reader.bytes('password').slice()
    const passwordRevision = reader.varint('password revision')
    const roles = Array.from({ length: reader.count('roles', 1) }, () => reader.string('role'))
    users.set(name, { passwordHash, passwordRevision, roles })
  }
  const roles = new Map<string, Role>()
  for (let left = reader.count('roles', 2); left > 0; left--) {
    const name = reader.string('role')
    roles.set(
      name,
      Array.from({ length: reader.count('permissions', 3) }, () => readPermission(reader)),
    )
  }
  reader.end()
  return { revision, enabled, secret, users, roles }
}

/** This key must sort between 'counters' and 'machine', because a replacement writes the `meta` table in ascending order. */
export const AUTH_KEY = 'guard'

export const writeAuth = (to: Pick<WriteBatch, 'put'>, state: AuthState): void => to.put('meta', AUTH_KEY, encodeAuth(state))

/** Throws CORRUPT (fatal). */
export function readAuth(tables: TableReader): AuthState {
  const bytes = tables.get('meta', AUTH_KEY)
  if (bytes === undefined) return NO_AUTH
  try {
    return decodeAuth(bytes)
  } catch (cause) {
    throw new BalsaError('CORRUPT', 'the users and roles cannot be read', { cause })
  }
}
