/**
 * Users, roles and permissions, as replicated state that only log commands change. A state is immutable: each change creates a new one.
 * Passwords are stored only as salted hashes, which the state machine treats as opaque bytes.
 */
import { compareBytes } from '../backend/byte-string.js'
import type { KeyRange } from './key-range.js'
import type { RefusalCode } from './result.js'

export const ACCESSES = ['read', 'write', 'readWrite'] as const
export type Access = (typeof ACCESSES)[number]

/** Access to a {@link KeyRange}. */
export interface Permission extends KeyRange {
  readonly access: Access
}

export interface User {
  /** Empty if the user has no password and can authenticate only by certificate. */
  readonly passwordHash: Uint8Array
  /** The names of the user's roles, sorted. */
  readonly roles: readonly string[]
  /** The auth revision at which the password was last set. Tokens from before it are invalid. */
  readonly passwordRevision: number
}

/** The permissions of a role, in the order of their keys. */
export type Role = readonly Permission[]

export interface AuthState {
  readonly enabled: boolean
  /** Increases with every change; 0 before the first. */
  readonly revision: number
  /** Random bytes that only the members know, so that each can verify the tokens that another has issued. */
  readonly secret: Uint8Array
  readonly users: ReadonlyMap<string, User>
  readonly roles: ReadonlyMap<string, Role>
}

export const NO_AUTH: AuthState = { enabled: false, revision: 0, secret: new Uint8Array(0), users: new Map(), roles: new Map() }

/** The role that may do everything. A user with this name and role must exist before authentication can be enabled. */
export const ROOT = 'root'

/** The minimum length of the token secret. Anyone who guesses the secret can forge a token for any user. */
const MIN_SECRET_BYTES = 16
/** The highest value for `raiseRevision`. It leaves room for later changes below the largest safe integer. */
const MAX_RAISED_REVISION = 2 ** 52

export type AuthChange =
  | { readonly type: 'addUser' | 'setPassword'; readonly user: string; readonly passwordHash: Uint8Array }
  | { readonly type: 'deleteUser'; readonly user: string }
  | { readonly type: 'grantRole' | 'revokeRole'; readonly user: string; readonly role: string }
  | { readonly type: 'addRole' | 'deleteRole'; readonly role: string }
  | { readonly type: 'grant'; readonly role: string; readonly permission: Permission }
  | { readonly type: 'revoke'; readonly role: string; readonly range: KeyRange }
  | { readonly type: 'enable'; readonly secret: Uint8Array }
  | { readonly type: 'disable' }
  /** Raises the auth revision to at least this value. */
  | { readonly type: 'raiseRevision'; readonly revision: number }

/** Returns the new state, the same object if nothing changes, or a refusal. */
export function changed(state: AuthState, change: AuthChange): AuthState | RefusalCode {
  // The empty name is reserved for the members themselves.
  if (('user' in change && change.user === '') || ('role' in change && change.role === '')) return 'INVALID'
  const next = { ...state, revision: state.revision + 1 }
  switch (change.type) {
    case 'addUser':
      if (state.users.has(change.user)) return 'USER_EXISTS'
      return {
        ...next,
        users: withUser(next, change.user, { passwordHash: change.passwordHash, roles: [], passwordRevision: next.revision }),
      }
    case 'setPassword': {
      const user = state.users.get(change.user)
      if (user === undefined) return 'USER_UNKNOWN'
      return {
        ...next,
        users: withUser(next, change.user, { ...user, passwordHash: change.passwordHash, passwordRevision: next.revision }),
      }
    }
    case 'deleteUser':
      if (!state.users.has(change.user)) return 'USER_UNKNOWN'
      if (state.enabled && change.user === ROOT) return 'ROOT_REQUIRED'
      return { ...next, users: without(state.users, change.user) }
    case 'grantRole':
    case 'revokeRole':
      return withRoles(state, next, change.user, change.role, change.type === 'grantRole')
    case 'addRole':
      return state.roles.has(change.role) ? 'ROLE_EXISTS' : { ...next, roles: new Map(state.roles).set(change.role, []) }
    case 'deleteRole':
      return withoutRole(state, next, change.role)
    case 'grant':
    case 'revoke':
      return withPermission(state, next, change)
    case 'enable':
      if (change.secret.length < MIN_SECRET_BYTES) return 'INVALID'
      // If authentication is already enabled, this rotates the secret, which invalidates all tokens.
      return isRoot(state, ROOT) ? { ...next, enabled: true, secret: change.secret } : 'ROOT_REQUIRED'
    case 'disable':
      return state.enabled ? { ...next, enabled: false, secret: NO_AUTH.secret } : state
    case 'raiseRevision':
      if (change.revision > MAX_RAISED_REVISION) return 'INVALID'
      return change.revision > state.revision ? { ...state, revision: change.revision } : state
  }
}

export const isRoot = ({ users }: AuthState, name: string): boolean => users.get(name)?.roles.includes(ROOT) === true

const withUser = ({ users }: AuthState, name: string, user: User): AuthState['users'] => new Map(users).set(name, user)

function without<Value>(map: ReadonlyMap<string, Value>, name: string): ReadonlyMap<string, Value> {
  const rest = new Map(map)
  rest.delete(name)
  return rest
}

function withRoles(state: AuthState, next: AuthState, name: string, role: string, granted: boolean): AuthState | RefusalCode {
  const user = state.users.get(name)
  if (user === undefined) return 'USER_UNKNOWN'
  const has = user.roles.includes(role)
  if (granted) {
    // The root role can be granted without being defined.
    if (role !== ROOT && !state.roles.has(role)) return 'ROLE_UNKNOWN'
    return has ? state : { ...next, users: withUser(next, name, { ...user, roles: [...user.roles, role].sort(byText) }) }
  }
  if (!has) return 'NOT_GRANTED'
  if (state.enabled && name === ROOT && role === ROOT) return 'ROOT_REQUIRED'
  return { ...next, users: withUser(next, name, { ...user, roles: user.roles.filter((other) => other !== role) }) }
}

function withoutRole(state: AuthState, next: AuthState, role: string): AuthState | RefusalCode {
  if (state.enabled && role === ROOT) return 'ROOT_REQUIRED'
  if (!state.roles.has(role)) return 'ROLE_UNKNOWN'
  const left = (user: User): User => (user.roles.includes(role) ? { ...user, roles: user.roles.filter((other) => other !== role) } : user)
  const users = new Map([...state.users].map(([name, user]) => [name, left(user)] as const))
  return { ...next, users, roles: without(state.roles, role) }
}

function withPermission(
  state: AuthState,
  next: AuthState,
  change: AuthChange & { readonly type: 'grant' | 'revoke' },
): AuthState | RefusalCode {
  const role = state.roles.get(change.role)
  if (role === undefined) return 'ROLE_UNKNOWN'
  const range = change.type === 'grant' ? change.permission : change.range
  const others = role.filter((permission) => compare(permission, range) !== 0)
  if (change.type === 'grant')
    return { ...next, roles: new Map(state.roles).set(change.role, [...others, change.permission].sort(compare)) }
  return others.length === role.length ? 'NOT_GRANTED' : { ...next, roles: new Map(state.roles).set(change.role, others) }
}

/** Compares by code unit, independent of the locale. */
const byText = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0)

const compare = (a: KeyRange, b: KeyRange): number => compareBytes(a.key, b.key) || compareBytes(a.rangeEnd, b.rangeEnd)
