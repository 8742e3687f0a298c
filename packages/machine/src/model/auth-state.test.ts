import { describe, expect, it } from 'vitest'
import { decodeAuth, encodeAuth } from './auth-codec.js'
import { type AuthChange, type AuthState, changed, NO_AUTH } from './auth-state.js'

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)
const NONE = new Uint8Array(0)
const SECRET = bytes('a secret of the members')

function after(...changes: readonly AuthChange[]): AuthState {
  let state = NO_AUTH
  for (const change of changes) {
    const next = changed(state, change)
    if (typeof next === 'string') throw new Error(`${change.type}: ${next}`)
    state = next
  }
  return state
}

const addUser = (user: string): AuthChange => ({ type: 'addUser', user, passwordHash: bytes(`hash of ${user}`) })
const ROOTED: readonly AuthChange[] = [addUser('root'), { type: 'grantRole', user: 'root', role: 'root' }]
const ENABLED: readonly AuthChange[] = [...ROOTED, { type: 'enable', secret: SECRET }]
const USERS: readonly AuthChange[] = [
  addUser('ann'),
  { type: 'addRole', role: 'z' },
  { type: 'addRole', role: 'a' },
  { type: 'grantRole', user: 'ann', role: 'z' },
  { type: 'grantRole', user: 'ann', role: 'a' },
]

describe('users and roles', () => {
  it('increments the revision for each change, but not for a no-op', () => {
    const state = after(...ENABLED, ...USERS)
    expect(state.revision).toBe(ENABLED.length + USERS.length)
    expect(state.users.get('ann')?.roles).toEqual(['a', 'z'])
    expect(changed(state, { type: 'grantRole', user: 'ann', role: 'a' })).toBe(state)
    const off = after(...ENABLED, { type: 'disable' })
    expect(off).toMatchObject({ enabled: false, secret: NONE })
    expect(changed(off, { type: 'disable' })).toBe(off)
  })

  it('enabling auth again replaces the token secret, and a short secret is refused', () => {
    const state = after(...ENABLED)
    const other = bytes('another secret of theirs')
    expect(changed(state, { type: 'enable', secret: other })).toMatchObject({ enabled: true, secret: other })
    for (const from of [state, after(...ROOTED)]) expect(changed(from, { type: 'enable', secret: bytes('short') })).toBe('INVALID')
  })

  it('records the revision of a password change, which invalidates earlier tokens', () => {
    const before = after(...USERS)
    const state = changed(before, { type: 'setPassword', user: 'ann', passwordHash: bytes('new') }) as AuthState
    expect(state.users.get('ann')).toMatchObject({ passwordHash: bytes('new'), passwordRevision: state.revision, roles: ['a', 'z'] })
  })

  it('removes a deleted role from its users, and replaces a permission for the same range', () => {
    const permission = (access: 'read' | 'write', key: string) => ({ access, key: bytes(key), rangeEnd: NONE })
    const state = after(
      ...USERS,
      { type: 'grant', role: 'a', permission: permission('read', 'k') },
      { type: 'grant', role: 'a', permission: permission('read', 'b') },
      { type: 'grant', role: 'a', permission: permission('write', 'k') },
      { type: 'deleteRole', role: 'z' },
    )
    expect(state.users.get('ann')?.roles).toEqual(['a'])
    expect(state.roles.get('a')).toEqual([permission('read', 'b'), permission('write', 'k')])
    const revoked = changed(state, { type: 'revoke', role: 'a', range: { key: bytes('b'), rangeEnd: NONE } }) as AuthState
    expect(revoked.roles.get('a')).toEqual([permission('write', 'k')])
  })

  it.each<[readonly AuthChange[], AuthChange, string]>([
    [[], { type: 'enable', secret: SECRET }, 'ROOT_REQUIRED'],
    [[addUser('root')], { type: 'enable', secret: SECRET }, 'ROOT_REQUIRED'],
    [[], addUser(''), 'INVALID'],
    [[], { type: 'raiseRevision', revision: Number.MAX_SAFE_INTEGER }, 'INVALID'],
    [[], { type: 'addRole', role: '' }, 'INVALID'],
    [USERS, addUser('ann'), 'USER_EXISTS'],
    [[], { type: 'setPassword', user: 'ann', passwordHash: NONE }, 'USER_UNKNOWN'],
    [[], { type: 'deleteUser', user: 'ann' }, 'USER_UNKNOWN'],
    [[], { type: 'grantRole', user: 'ann', role: 'a' }, 'USER_UNKNOWN'],
    [USERS, { type: 'grantRole', user: 'ann', role: 'q' }, 'ROLE_UNKNOWN'],
    [USERS, { type: 'revokeRole', user: 'ann', role: 'q' }, 'NOT_GRANTED'],
    [USERS, { type: 'addRole', role: 'a' }, 'ROLE_EXISTS'],
    [USERS, { type: 'deleteRole', role: 'q' }, 'ROLE_UNKNOWN'],
    [USERS, { type: 'grant', role: 'q', permission: { access: 'read', key: NONE, rangeEnd: NONE } }, 'ROLE_UNKNOWN'],
    [USERS, { type: 'revoke', role: 'a', range: { key: bytes('k'), rangeEnd: NONE } }, 'NOT_GRANTED'],
    // Root cannot be locked out.
    [ENABLED, { type: 'deleteUser', user: 'root' }, 'ROOT_REQUIRED'],
    [ENABLED, { type: 'revokeRole', user: 'root', role: 'root' }, 'ROOT_REQUIRED'],
    [ENABLED, { type: 'deleteRole', role: 'root' }, 'ROOT_REQUIRED'],
  ])('after %j refuses %j with %s', (before, change, code) => expect(changed(after(...before), change)).toBe(code))

  it('round-trips through an encoding that does not depend on insertion order', () => {
    const permission = { access: 'readWrite', key: bytes('k'), rangeEnd: Uint8Array.of(0) } as const
    const state = after(...ENABLED, ...USERS, { type: 'grant', role: 'a', permission })
    expect(decodeAuth(encodeAuth(state))).toEqual(state)
    const turned = { ...state, users: new Map([...state.users].reverse()), roles: new Map([...state.roles].reverse()) }
    expect(encodeAuth(turned)).toEqual(encodeAuth(state))
    expect(() => decodeAuth(encodeAuth(state).slice(0, -1))).toThrow(/users and roles/)
  })
})
