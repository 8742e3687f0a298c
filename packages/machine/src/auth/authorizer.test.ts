import { describe, expect, it } from 'vitest'
import type { Command } from '../model/command.js'
import type { KvQuery } from '../model/kv-queries.js'
import { PLAIN_RANGE } from '../model/key-range.js'
import type { Txn, TxnOperation } from '../model/txn.js'
import { type AuthState, NO_AUTH } from '../model/auth-state.js'
import { Authorizer } from './authorizer.js'

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)
const NONE = new Uint8Array(0)
const EVERYTHING = Uint8Array.of(0)
const user = (...roles: string[]) => ({ passwordHash: NONE, passwordRevision: 1, roles })
const state: AuthState = {
  ...NO_AUTH,
  enabled: true,
  revision: 9,
  users: new Map([
    ['root', user('root')],
    ['ann', user('reads-a', 'writes-b')],
    ['bob', user()],
  ]),
  roles: new Map([
    ['reads-a', [{ access: 'read', key: bytes('a/'), rangeEnd: bytes('a0') }]],
    ['writes-b', [{ access: 'write', key: bytes('b'), rangeEnd: NONE }, { access: 'readWrite', key: bytes('c'), rangeEnd: NONE }]], // biome-ignore format: pairs
  ]),
}
const authorizer = new Authorizer(state)
const LEASES = new Map([[1n, ['b', 'c']], [2n, ['b', 'a/1']], [4n, null]]) // biome-ignore format: pairs
const keysOfLease = (lease: bigint) => (LEASES.has(lease) ? (LEASES.get(lease) ?? null) : [])

const txn = (operation: TxnOperation | null, compare?: string): Txn => ({
  compares: compare === undefined ? [] : [{ key: bytes(compare), rangeEnd: NONE, result: 'equal', target: 'version', operand: 0 }],
  success: [],
  // Nest the operation in the branch that does not run, to show that both branches are checked at every depth.
  failure: operation === null ? [] : [{ type: 'txn', txn: { compares: [], success: [operation], failure: [] } }],
})
const put = (key: string, more: Partial<TxnOperation & { type: 'put' }> = {}): TxnOperation => ({ type: 'put', key: bytes(key), value: NONE, lease: 0n, previous: false, ...more }) // biome-ignore format: one line
const stamped = { stamp: null } as const
const series = (...keys: string[]): Command => ({
  type: 'putSeries',
  stamp: { session: 1, sequence: 1, firstUnanswered: 1, isOrdered: true },
  puts: keys.map((key) => ({ key: bytes(key), value: NONE, ttlMs: 1000 })),
})

const COMMANDS: readonly (readonly [string, Command, boolean])[] = [
  ['put b', { type: 'put', ...stamped, key: bytes('b'), value: NONE }, true],
  ['put a/1, which may only be read', { type: 'put', ...stamped, key: bytes('a/1'), value: NONE }, false],
  ['put b and c in a series', series('b', 'c'), true],
  ['put b and a/1 in a series', series('b', 'a/1'), false],
  ['append to b', { type: 'append', ...stamped, key: bytes('b'), value: NONE }, true],
  ['delete d', { type: 'delete', ...stamped, key: bytes('d') }, false],
  ['compare b, which may not be read', { type: 'compareAndPut', ...stamped, key: bytes('b'), value: NONE, expected: { modRevision: 1, value: null } }, false],
  ['compare c', { type: 'compareAndPut', ...stamped, key: bytes('c'), value: NONE, expected: { modRevision: 1, value: null } }, true],
  ['put b in a transaction', { type: 'txn', ...stamped, txn: txn(put('b')) }, true],
  ['put d in a branch that is not taken', { type: 'txn', ...stamped, txn: txn(put('d')) }, false],
  ['put b and see what was there', { type: 'txn', ...stamped, txn: txn(put('b', { previous: true })) }, false],
  ['put c and see what was there', { type: 'txn', ...stamped, txn: txn(put('c', { previous: true })) }, true],
  ['put b with a lease of keys that may be written', { type: 'txn', ...stamped, txn: txn(put('b', { lease: 1n })) }, true],
  ['put b with a lease that has another key', { type: 'txn', ...stamped, txn: txn(put('b', { lease: 2n })) }, false],
  ['put b with a new lease', { type: 'txn', ...stamped, txn: txn(put('b', { lease: 3n })) }, true],
  ['put b with a lease of very many keys', { type: 'txn', ...stamped, txn: txn(put('b', { lease: 4n })) }, false],
  ['delete b in a transaction', { type: 'txn', ...stamped, txn: txn({ type: 'delete', key: bytes('b'), rangeEnd: NONE, previous: false }) }, true],
  ['delete b and see it', { type: 'txn', ...stamped, txn: txn({ type: 'delete', key: bytes('b'), rangeEnd: NONE, previous: true }) }, false],
  ['delete everything from b on', { type: 'txn', ...stamped, txn: txn({ type: 'delete', key: bytes('b'), rangeEnd: EVERYTHING, previous: false }) }, false],
  ['append in a transaction', { type: 'txn', ...stamped, txn: txn({ type: 'append', key: bytes('a/1'), value: NONE }) }, false],
  ['read d in a transaction', { type: 'txn', ...stamped, txn: txn({ type: 'range', request: { ...PLAIN_RANGE, key: bytes('d'), rangeEnd: NONE } }) }, false],
  ['compare d in a transaction', { type: 'txn', ...stamped, txn: txn(null, 'd') }, false],
  ['compare a/1 in a transaction', { type: 'txn', ...stamped, txn: txn(null, 'a/1') }, true],
  ['grant a lease', { type: 'leaseGrant', ...stamped, lease: 0n, ttlMs: 1 }, true],
  ['keep a lease alive', { type: 'leaseKeepAlive', ...stamped, lease: 2n }, true],
  ['revoke a lease of its keys', { type: 'leaseRevoke', ...stamped, lease: 1n }, true],
  ['revoke a lease of other keys', { type: 'leaseRevoke', ...stamped, lease: 2n }, false],
  ['open a session', { type: 'openSession', ttlMs: 1, clientNonce: NONE }, true],
  ['end a session', { type: 'closeSession', session: 1 }, true],
  ['compact', { type: 'compact', ...stamped, revision: 1 }, false],
  ['raise an alarm', { type: 'alarm', raise: true, alarm: { kind: 'corrupt', member: 0n } }, false],
  ['make itself root', { type: 'auth', change: { type: 'grantRole', user: 'ann', role: 'root' } }, false],
] // biome-ignore format: a table

const range = (key: string, rangeEnd: Uint8Array) => ({ ...PLAIN_RANGE, key: bytes(key), rangeEnd })
const QUERIES: readonly (readonly [string, KvQuery, boolean])[] = [
  ['a/1', { type: 'get', key: bytes('a/1') }, true],
  ['b, which may only be written', { type: 'get', key: bytes('b') }, false],
  ['all of a/', { type: 'range', request: range('a/', bytes('a0')), maxBytes: 1 }, true],
  ['a/ and the keys after it', { type: 'range', request: range('a/', bytes('a1')), maxBytes: 1 }, false],
  ['from a/ on', { type: 'scan', request: range('a/', EVERYTHING), maxBytes: 1 }, false],
  ['d in a transaction', { type: 'txn', txn: txn({ type: 'range', request: range('d', NONE) }) }, false],
  ['the leases', { type: 'leases', from: 0n }, true],
] // biome-ignore format: a table

describe('authorization of a user', () => {
  it.each(COMMANDS)("allows a command only if the user's roles permit it: %s", (_what, command, allowed) => {
    expect(authorizer.ofCommand({ ...command, user: 'ann' }, keysOfLease)).toBe(allowed ? null : 'PERMISSION_DENIED')
    for (const principal of ['root', '']) expect(authorizer.ofCommand({ ...command, user: principal }, keysOfLease)).toBeNull()
    expect(authorizer.ofCommand(command, keysOfLease)).toBe('UNAUTHENTICATED')
    expect(authorizer.ofCommand({ ...command, user: 'gone' }, keysOfLease)).toBe('UNAUTHENTICATED')
    expect(new Authorizer({ ...state, enabled: false }).ofCommand(command, keysOfLease)).toBeNull()
  })

  it.each(QUERIES)("allows a read only if the user's roles permit it: %s", (_what, query, allowed) => {
    expect(authorizer.ofQuery('ann', query)).toBe(allowed ? null : 'PERMISSION_DENIED')
    expect(authorizer.ofQuery('root', query)).toBeNull()
    expect(authorizer.ofQuery(null, query)).toBe('UNAUTHENTICATED')
  })

  it("requires read permission to watch keys or list a lease's keys", () => {
    expect(authorizer.ofWatch('ann', { key: bytes('a/'), rangeEnd: bytes('a0') })).toBeNull()
    expect(authorizer.ofWatch('ann', { key: bytes('a/1'), rangeEnd: EVERYTHING })).toBe('PERMISSION_DENIED')
    expect(authorizer.ofLeaseKeys('ann', ['a/1', 'c'])).toBeNull()
    expect(authorizer.ofLeaseKeys('ann', ['a/1', 'b'])).toBe('PERMISSION_DENIED')
  })

  it('lets a user without roles do only what needs no key permission', () => {
    expect(authorizer.ofUser('bob')).toBeNull()
    expect(authorizer.ofRoot('bob')).toBe('PERMISSION_DENIED')
    expect(authorizer.ofUser(null)).toBe('UNAUTHENTICATED')
    expect(authorizer.ofQuery('bob', { type: 'get', key: bytes('a/1') })).toBe('PERMISSION_DENIED')
  })
})

it('checks each lease once per command, and bounds the keys that it examines', () => {
  let lookups = 0
  const large = (lease: bigint) => {
    lookups += 1
    return lease === 9n ? [] : Array.from({ length: 4000 }, () => 'b')
  }
  const puts = (...leases: readonly bigint[]): Command => ({
    type: 'txn', ...stamped, user: 'ann', txn: { compares: [], success: leases.map((lease) => put('b', { lease })), failure: [] },
  }) // biome-ignore format: short
  expect(authorizer.ofCommand(puts(...Array.from({ length: 10_000 }, () => 5n)), large)).toBeNull()
  expect(lookups).toBe(1)
  expect(authorizer.ofCommand(puts(5n, 6n), large)).toBeNull()
  expect(authorizer.ofCommand(puts(5n, 6n, 7n, 8n), large)).toBe('PERMISSION_DENIED')
  lookups = 0
  expect(authorizer.ofCommand(puts(5n, 6n, 7n, 8n, 10n, 11n), large)).toBe('PERMISSION_DENIED')
  expect(lookups).toBeLessThan(5)
})

it('allows maintenance commands without a user', () => {
  expect(authorizer.ofCommand({ type: 'advance' }, keysOfLease)).toBeNull()
  expect(authorizer.ofCommand({ type: 'space', full: true }, keysOfLease)).toBeNull()
})
