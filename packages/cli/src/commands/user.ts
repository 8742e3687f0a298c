import type { EtcdClient } from '@balsa/client'
import { toKeyRange } from '@balsa/kv/internal'
import { boundsOf, keyFromString, type KeyRange } from '@balsa/machine/internal'
import { type Permission, Permission_Type } from '@balsa/proto/authpb'
import { AuthService } from '@balsa/proto/etcdserverpb'
import { displayBytes, encodingOf, type EncodingFlags } from '../bytes.js'
import { EXIT, type ExitCode, type Io, tableWidth } from '../io.js'
import { type CommonFlags, commonOptions } from '../options.js'
import { json, listing } from '../output.js'
import { newPassword } from '../password.js'
import { type SelectionFlags, selectionOf } from '../selection.js'
import { withCalls } from '../store.js'
import { UsageError } from '../text.js'

export interface NewUserFlags extends CommonFlags {
  /** False with --no-password. */
  readonly password?: boolean
}

export type RangeFlags = CommonFlags & SelectionFlags & EncodingFlags

const { methods } = AuthService

/** Runs a call that has no result, and prints `done` when it succeeds. */
async function change(flags: CommonFlags, io: Io, done: string, work: (client: EtcdClient) => Promise<unknown>): Promise<ExitCode> {
  const options = commonOptions(flags, io)
  await withCalls(options, work)
  await io.out(options.output === 'json' ? json({ done: true }) : `${done}\n`)
  return EXIT.ok
}

export async function status(flags: CommonFlags, io: Io): Promise<ExitCode> {
  const options = commonOptions(flags, io)
  const { enabled, authRevision } = await withCalls(options, (client) => client.call(methods.AuthStatus, {}))
  if (options.output === 'json') await io.out(json({ enabled, revision: authRevision }))
  else await io.out(enabled ? 'enabled: clients must authenticate\n' : 'disabled: every client has full access\n')
  return EXIT.ok
}

export const enable = (flags: CommonFlags, io: Io): Promise<ExitCode> =>
  change(flags, io, 'enabled', (client) => client.call(methods.AuthEnable, {}))

export const disable = (flags: CommonFlags, io: Io): Promise<ExitCode> =>
  change(flags, io, 'disabled', (client) => client.call(methods.AuthDisable, {}))

export async function addUser(name: string, flags: NewUserFlags, io: Io): Promise<ExitCode> {
  // Reject NAME:PASSWORD, which etcdctl accepts here. A name with a colon could not log in: --user splits at the first colon.
  if (name.includes(':')) throw new UsageError('a user name cannot contain a colon; enter the password at the prompt or on standard input')
  const noPassword = flags.password === false
  const password = noPassword ? '' : await newPassword(io, name)
  const request = { name, password, options: { noPassword }, hashedPassword: '' }
  return change(flags, io, `user ${name} added`, (client) => client.call(methods.UserAdd, request))
}

export async function setPassword(name: string, flags: CommonFlags, io: Io): Promise<ExitCode> {
  const password = await newPassword(io, name)
  return change(flags, io, `user ${name} has a new password`, (client) =>
    client.call(methods.UserChangePassword, { name, password, hashedPassword: '' }),
  )
}

export const deleteUser = (name: string, flags: CommonFlags, io: Io): Promise<ExitCode> =>
  change(flags, io, `user ${name} deleted`, (client) => client.call(methods.UserDelete, { name }))

export const grantRole = (user: string, role: string, flags: CommonFlags, io: Io): Promise<ExitCode> =>
  change(flags, io, `user ${user} has the role ${role}`, (client) => client.call(methods.UserGrantRole, { user, role }))

export const revokeRole = (name: string, role: string, flags: CommonFlags, io: Io): Promise<ExitCode> =>
  change(flags, io, `user ${name} no longer has the role ${role}`, (client) => client.call(methods.UserRevokeRole, { name, role }))

export const addRole = (name: string, flags: CommonFlags, io: Io): Promise<ExitCode> =>
  change(flags, io, `role ${name} added`, (client) => client.call(methods.RoleAdd, { name }))

export const deleteRole = (role: string, flags: CommonFlags, io: Io): Promise<ExitCode> =>
  change(flags, io, `role ${role} deleted`, (client) => client.call(methods.RoleDelete, { role }))

const ACCESS: ReadonlyMap<string, Permission_Type> = new Map([
  ['read', Permission_Type.READ],
  ['write', Permission_Type.WRITE],
  ['readwrite', Permission_Type.READWRITE],
])

const rangeOf = (key: string, flags: RangeFlags): KeyRange => toKeyRange(selectionOf(key, flags, encodingOf(flags)))

export async function grant(
  { name, access, key }: { readonly name: string; readonly access: string; readonly key: string },
  flags: RangeFlags,
  io: Io,
): Promise<ExitCode> {
  const permType = ACCESS.get(access)
  if (permType === undefined) throw new UsageError(`ACCESS must be ${[...ACCESS.keys()].join(', ')}, not ${JSON.stringify(access)}`)
  const perm = { permType, ...rangeOf(key, flags) }
  return change(flags, io, `role ${name}: ${textOf(perm)}`, (client) => client.call(methods.RoleGrantPermission, { name, perm }))
}

export async function revoke(role: string, key: string, flags: RangeFlags, io: Io): Promise<ExitCode> {
  const range = rangeOf(key, flags)
  return change(flags, io, `role ${role}: revoked ${keysText(range)}`, (client) =>
    client.call(methods.RoleRevokePermission, { role, ...range }),
  )
}

export async function listUsers(flags: CommonFlags, io: Io): Promise<ExitCode> {
  return list(flags, io, ['USER', 'ROLES'], async (client) => {
    const { users } = await client.call(methods.UserList, {})
    return Promise.all(users.map(async (name) => [name, (await client.call(methods.UserGet, { name })).roles] as const))
  })
}

export async function listRoles(flags: CommonFlags, io: Io): Promise<ExitCode> {
  return list(flags, io, ['ROLE', 'ALLOWS'], async (client) => {
    const { roles } = await client.call(methods.RoleList, {})
    return Promise.all(roles.map(async (role) => [role, (await client.call(methods.RoleGet, { role })).perm.map(textOf)] as const))
  })
}

async function list(
  flags: CommonFlags,
  io: Io,
  [title, about]: readonly [string, string],
  read: (client: EtcdClient) => Promise<readonly (readonly [string, readonly string[]])[]>,
): Promise<ExitCode> {
  const options = commonOptions(flags, io, 'table')
  const found = await withCalls(options, read)
  const rows = found.map(([name, parts]) => [name, parts.join(', ')])
  await io.out(listing(options.output, [{ title }, { title: about }], rows, Object.fromEntries(found), tableWidth(io)))
  return EXIT.ok
}

function keysText(range: KeyRange): string {
  const { from, to } = boundsOf(range)
  const shown = (text: string): string => displayBytes(keyFromString(text), 'text')
  if (range.rangeEnd.length === 0) return shown(from)
  return to === null ? `${shown(from)} and all keys after it` : `${shown(from)} up to ${shown(to)}`
}

const ACCESS_NAMES: Readonly<Record<Permission_Type, string>> = {
  [Permission_Type.READ]: 'read',
  [Permission_Type.WRITE]: 'write',
  [Permission_Type.READWRITE]: 'read and write',
}

const textOf = (permission: Permission): string => `${ACCESS_NAMES[permission.permType]} ${keysText(permission)}`
