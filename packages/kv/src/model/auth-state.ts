/**
 * Users, roles and what roles may do: part of the replicated state, changed by commands of the log alone. Nobody changes a state that was
 * made: each change makes another one. Passwords are here only as what a member has made of them (a salted hash); what it is, the state
 * machine does not know.
 */
import { compareBytes } from '../backend/byte-string.js'
import type { KeyRange } from './key-range.js'
import type { RefusalCode } from './result.js'

export const ACCESSES = ['read', 'write', 'readWrite'] as const
export type Access = (typeof ACCESSES)[number]

/** Keys as {@link KeyRange} names them. */
export interface Permission extends KeyRange {
  readonly access: Access
}

export interface User {
  /** Empty = none: only a certificate proves that it is this user. */
  readonly passwordHash: Uint8Array
  /** Sorted. */
  readonly roles: readonly string[]
  /** Revision of the users and roles at which the password was set last: whatever was proved before is void. */
  readonly passwordRevision: number
}

/** The permissions of a role, in the order of their keys. */
export type Role = readonly Permission[]

export interface AuthState {
  readonly enabled: boolean
  /** At least one more with each change; 0 = there was none. */
  readonly revision: number
  /** Random bytes that the members alone know: so each believes what another one has certified. */
  readonly secret: Uint8Array
  readonly users: ReadonlyMap<string, User>
  readonly roles: ReadonlyMap<string, Role>
}

export const NO_AUTH: AuthState = { enabled: false, revision: 0, secret: new Uint8Array(0), users: new Map(), roles: new Map() }

/** May do everything, as a role; and there has to be a user of this name with it before anything is guarded. */
export const ROOT = 'root'

/** Who could guess it could be anybody. */
const MIN_SECRET_BYTES = 16
/** Leaves room for all later changes below the largest safe integer. */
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
  /** Skips the revisions below this one. */
  | { readonly type: 'raiseRevision'; readonly revision: number }

/** The state with the change, or why there is none. The same object when there is nothing to change. */
export function changed(state: AuthState, change: AuthChange): AuthState | RefusalCode {
  // The members themselves have no name.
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
      // Also where it is enabled: another secret voids everything that was proved, by whoever may have known the old one.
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
    // What root may do needs no list.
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

/** By their text alone, whatever the locale. */
const byText = (a: string, b: string): number => (a < b ? -1 : a > b ? 1 : 0)

const compare = (a: KeyRange, b: KeyRange): number => compareBytes(a.key, b.key) || compareBytes(a.rangeEnd, b.rangeEnd)
