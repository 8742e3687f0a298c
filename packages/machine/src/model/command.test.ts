import { BalsaError } from '@balsa/raft'
import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { type Command, decodeCommand, encodeCommand, refusalOf } from './command.js'
import { MAX_CLIENT_FRAME_BYTES } from '../protocol/requests.js'
import { MAX_COMMAND_BYTES, MAX_KEY_BYTES, MAX_REQUEST_BYTES } from './limits.js'

const natural = fc.oneof(fc.nat(200), fc.maxSafeNat())
const positive = natural.map((n) => Math.max(1, n))
const bytes = fc.uint8Array({ maxLength: 60 })
const stamp = fc.option(
  fc.tuple(positive, positive, positive).map(([session, a, b]) => ({ session, sequence: Math.max(a, b), firstUnanswered: Math.min(a, b) })),
)
const expected = fc.oneof(
  fc.record({ modRevision: natural, value: fc.option(bytes) }),
  fc.record({ modRevision: fc.constant(null), value: bytes }),
)
const dependentStamp = fc.tuple(stamp, fc.subarray(['dependsOn', 'follows'], { minLength: 1 }), natural).map(
  ([one, fields, number]) =>
    one && {
      ...one,
      isOrdered: true,
      ...Object.fromEntries(fields.map((name, at) => [name, Math.floor(number / (at + 1)) % one.sequence])),
    },
)

const plain: fc.Arbitrary<Command> = fc.oneof(
  fc.record({ type: fc.constant('openSession' as const), ttlMs: natural, clientNonce: fc.uint8Array({ minLength: 16, maxLength: 16 }) }),
  fc.record({ type: fc.constantFrom('closeSession' as const, 'keepAlive' as const), session: positive }),
  fc.record({ type: fc.constantFrom('put' as const, 'append' as const), stamp, key: bytes, value: bytes }),
  fc.record({ type: fc.constant('delete' as const), stamp, key: bytes }),
  fc.record({ type: fc.constant('compareAndPut' as const), stamp, key: bytes, expected, value: bytes }),
  fc.record({ type: fc.constant('compact' as const), stamp, revision: natural }),
  fc.record({ type: fc.constant('leaseGrant' as const), stamp, lease: fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n), ttlMs: natural }),
  fc.record({
    type: fc.constantFrom('leaseRevoke' as const, 'leaseKeepAlive' as const),
    stamp,
    lease: fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n),
  }),
  fc.record({
    type: fc.constant('increment' as const),
    stamp: fc.tuple(stamp, fc.boolean()).map(([plain, isOrdered]) => (plain !== null && isOrdered ? { ...plain, isOrdered } : plain)),
    key: bytes,
    by: fc.maxSafeInteger(),
    ttlMs: natural,
    isWindow: fc.constant(true),
  }),
  fc.record({ type: fc.constant('txn' as const), stamp: dependentStamp, txn: fc.constant({ compares: [], success: [], failure: [] }) }),
  fc.record({ type: fc.constant('put' as const), stamp: dependentStamp, key: bytes, value: bytes, ttlMs: natural }),
  fc.record({ type: fc.constant('delete' as const), stamp: dependentStamp, key: bytes }),
  fc.record({
    type: fc.constant('increment' as const),
    stamp: dependentStamp,
    key: bytes,
    by: fc.maxSafeInteger(),
    ttlMs: natural,
    isWindow: fc.constant(true),
  }),
  fc.record({
    type: fc.constant('putSeries' as const),
    stamp: fc.constant({ session: 7, sequence: 3, firstUnanswered: 2, isOrdered: true }),
    puts: fc.array(fc.record({ key: bytes, value: bytes, ttlMs: natural }), { minLength: 1, maxLength: 32 }),
  }),
  fc.constant({ type: 'advance' as const }),
  fc.record({
    type: fc.constant('auth' as const),
    change: fc.oneof(
      fc.record({ type: fc.constantFrom('addUser' as const, 'setPassword' as const), user: fc.string(), passwordHash: bytes }),
      fc.record({ type: fc.constant('deleteUser' as const), user: fc.string() }),
      fc.record({ type: fc.constant('raiseRevision' as const), revision: natural }),
      fc.record({ type: fc.constantFrom('grantRole' as const, 'revokeRole' as const), user: fc.string(), role: fc.string() }),
      fc.record({ type: fc.constantFrom('addRole' as const, 'deleteRole' as const), role: fc.string() }),
      fc.record({
        type: fc.constant('grant' as const),
        role: fc.string(),
        permission: fc.record({
          access: fc.constantFrom('read' as const, 'write' as const, 'readWrite' as const),
          key: bytes,
          rangeEnd: bytes,
        }),
      }),
      fc.record({ type: fc.constant('revoke' as const), role: fc.string(), range: fc.record({ key: bytes, rangeEnd: bytes }) }),
      fc.record({ type: fc.constant('enable' as const), secret: bytes }),
      fc.constant({ type: 'disable' as const }),
    ),
  }),
  fc.record({
    type: fc.constant('alarm' as const),
    raise: fc.boolean(),
    alarm: fc.record({ kind: fc.constantFrom('noSpace' as const, 'corrupt' as const), member: fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n) }),
  }),
)

const command: fc.Arbitrary<Command> = fc
  .tuple(plain, fc.option(fc.string({ maxLength: 8 })))
  .map(([asked, user]) => (user === null ? asked : { ...asked, user }))

describe('command codec', () => {
  it('returns buffers that later calls do not overwrite', () => {
    const values = Array.from({ length: 300 }, (_, at) => new Uint8Array(at % 50 === 49 ? 100_000 : (at * 37) % 3000).fill(at))
    const key = new Uint8Array([1])
    const all = values.map((value) => encodeCommand({ type: 'put', stamp: null, key, value }))
    all.forEach((encoded, at) => expect(decodeCommand(encoded)).toEqual({ type: 'put', stamp: null, key, value: values[at] }))
  })

  it('round-trips every command', () => {
    fc.assert(
      fc.property(command, (given) => {
        expect(decodeCommand(encodeCommand(given))).toEqual(given)
      }),
      { numRuns: 2000 },
    )
  })

  it('rejects mutated or truncated bytes with a BalsaError, unless they encode a command exactly', () => {
    fc.assert(
      fc.property(command, fc.nat(), fc.integer({ min: 1, max: 255 }), fc.boolean(), (given, position, flip, cut) => {
        const whole = encodeCommand(given)
        const at = position % whole.length
        const mutated = cut ? whole.slice(0, at) : whole.map((byte, index) => (index === at ? byte ^ flip : byte))
        try {
          expect(encodeCommand(decodeCommand(mutated))).toEqual(mutated)
        } catch (error) {
          expect(error).toBeInstanceOf(BalsaError)
          expect(['MALFORMED', 'VERSION_MISMATCH']).toContain((error as BalsaError).code)
        }
      }),
      { numRuns: 5000 },
    )
  })

  it('distinguishes an unknown format or kind from corruption', () => {
    const code = (bytes: number[]): string => {
      try {
        decodeCommand(Uint8Array.from(bytes))
        return 'decoded'
      } catch (error) {
        return (error as BalsaError).code
      }
    }
    expect(code([7, 4])).toBe('VERSION_MISMATCH')
    expect(code([8, 4])).toBe('VERSION_MISMATCH')
    expect(code([10, 4])).toBe('VERSION_MISMATCH')
    for (const kind of [4, 24]) expect([code([13, kind]), code([15, kind])]).toEqual(['VERSION_MISMATCH', 'VERSION_MISMATCH'])
    expect([code([14, 4]), code([12, 24])]).toEqual(['VERSION_MISMATCH', 'VERSION_MISMATCH'])
    expect([code([12, 25]), code([15, 25, 0]), code([15, 25, 1, 2, 1, 2])]).toEqual(['VERSION_MISMATCH', 'MALFORMED', 'MALFORMED'])
    expect(code([9, 99])).toBe('VERSION_MISMATCH')
    expect(code([])).toBe('MALFORMED')
    expect(code([9, 2, 0])).toBe('MALFORMED')
  })

  it('preserves keys that are not UTF-8, and Object.prototype names', () => {
    for (const key of [
      Uint8Array.of(0),
      Uint8Array.of(0xff, 0xfe),
      Uint8Array.of(0xed, 0xa0, 0x80),
      new TextEncoder().encode('__proto__'),
    ]) {
      const given: Command = { type: 'put', stamp: null, key, value: key }
      expect(decodeCommand(encodeCommand(given))).toEqual(given)
    }
  })
})

describe('refusalOf', () => {
  const put = (keyBytes: number, valueBytes: number): Command => ({
    type: 'put',
    stamp: null,
    key: new Uint8Array(keyBytes),
    value: new Uint8Array(valueBytes),
  })

  it('accepts the exact limits and refuses one byte more', () => {
    expect(refusalOf(put(1, 0))).toBeNull()
    expect(refusalOf(put(0, 1))?.code).toBe('INVALID')
    expect(refusalOf(put(MAX_KEY_BYTES, 1))).toBeNull()
    expect(refusalOf(put(MAX_KEY_BYTES + 1, 1))?.code).toBe('TOO_LARGE')
    expect(refusalOf(put(10, MAX_REQUEST_BYTES - 10))).toBeNull()
    expect(refusalOf(put(10, MAX_REQUEST_BYTES - 9))?.code).toBe('TOO_LARGE')
  })

  it('accepts no command longer than MAX_COMMAND_BYTES', () => {
    const largest = Number.MAX_SAFE_INTEGER
    const given: Command = {
      type: 'compareAndPut',
      stamp: { session: largest, sequence: largest, firstUnanswered: largest },
      key: new Uint8Array(MAX_KEY_BYTES),
      expected: { modRevision: largest, value: new Uint8Array(300) },
      value: new Uint8Array(MAX_REQUEST_BYTES - MAX_KEY_BYTES - 300),
    }
    expect(refusalOf(given)).toBeNull()
    expect(encodeCommand(given).length).toBeLessThanOrEqual(MAX_COMMAND_BYTES)
    expect(MAX_COMMAND_BYTES + 64).toBeLessThan(MAX_CLIENT_FRAME_BYTES)
  })

  it('counts the expected value of a compareAndPut toward the request size limit', () => {
    const half = new Uint8Array(MAX_REQUEST_BYTES / 2)
    const given: Command = {
      type: 'compareAndPut',
      stamp: null,
      key: new Uint8Array(1),
      expected: { modRevision: null, value: half },
      value: half,
    }
    expect(refusalOf(given)?.code).toBe('TOO_LARGE')
  })
})
