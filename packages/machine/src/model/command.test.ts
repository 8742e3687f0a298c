import { BalsaError } from '@balsa/raft'
import { ByteReader, ByteWriter } from '@balsa/util/internal'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { type Command, decodeCommand, encodeCommand, refusalOf, type WriteStamp } from './command.js'
import { ACCESSES, type AuthChange } from './auth-state.js'
import { MAX_CLUSTER_VERSION } from './cluster-version.js'
import { kindNumbered, Wrapper } from './command-kinds.js'
import { COMMAND_TRAITS } from './command-traits.js'
import { MAX_CLIENT_FRAME_BYTES } from '../protocol/requests.js'
import { MAX_BATCH_WRITES, MAX_COMMAND_BYTES, MAX_KEY_BYTES, MAX_REQUEST_BYTES, MAX_SERIES_PUTS } from './limits.js'
import { readStamp, writeStamp } from './stamp-codec.js'

const natural = fc.oneof(fc.nat(200), fc.maxSafeNat())
const positive = natural.map((n) => Math.max(1, n))
const bytes = fc.uint8Array({ maxLength: 60 })
const lease = fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n)
const plainStamp = fc
  .tuple(positive, positive, positive)
  .map(([session, a, b]) => ({ session, sequence: Math.max(a, b), firstUnanswered: Math.min(a, b) }))
const orderedStamp = plainStamp.map((one) => ({ ...one, isOrdered: true }))
const dependentStamp = (...fields: ('dependsOn' | 'follows')[]) =>
  fc.tuple(orderedStamp, natural).map(([one, number]) => ({
    ...one,
    ...Object.fromEntries(fields.map((name, at) => [name, Math.floor(number / (at + 1)) % one.sequence])),
  }))
/** A new field of a stamp does not compile without its row. */
const STAMPS_WITH: Record<Exclude<keyof WriteStamp, 'sequence' | 'firstUnanswered'>, fc.Arbitrary<WriteStamp>> = {
  session: plainStamp,
  isOrdered: orderedStamp,
  dependsOn: dependentStamp('dependsOn'),
  follows: dependentStamp('follows'),
}
const STAMPS: fc.Arbitrary<WriteStamp | null>[] = [fc.constant(null), ...Object.values(STAMPS_WITH), dependentStamp('dependsOn', 'follows')]

const [key, value, ttlMs, user, role] = [bytes, bytes, natural, fc.string(), fc.string()]

/** Generators for the fields of each member of a union, apart from its type and stamp. A new member does not compile without its row. */
type FieldsOf<Union extends { type: string }> = {
  [Member in Union as Member['type']]: fc.Arbitrary<Omit<Member, 'type' | 'stamp'>>
}

const AUTH_FIELDS: FieldsOf<AuthChange> = {
  addUser: fc.record({ user, passwordHash: bytes }),
  setPassword: fc.record({ user, passwordHash: bytes }),
  deleteUser: fc.record({ user }),
  grantRole: fc.record({ user, role }),
  revokeRole: fc.record({ user, role }),
  addRole: fc.record({ role }),
  deleteRole: fc.record({ role }),
  grant: fc.record({ role, permission: fc.record({ access: fc.constantFrom(...ACCESSES), key, rangeEnd: bytes }) }),
  revoke: fc.record({ role, range: fc.record({ key, rangeEnd: bytes }) }),
  enable: fc.record({ secret: bytes }),
  disable: fc.constant({}),
  raiseRevision: fc.record({ revision: natural }),
}
const authChanges = Object.entries(AUTH_FIELDS).map(([type, fields]) => fields.map((one) => ({ type, ...one }) as AuthChange))

const retention = fc.oneof(
  fc.record({ mode: fc.constant('default') }),
  fc.record({ mode: fc.constant('periodic'), retentionMs: natural }),
  fc.record({ mode: fc.constant('revision'), retention: natural }),
)

const txnPut = fc.record(
  { type: fc.constant('put'), key, value, lease: fc.constant(0n), previous: fc.boolean(), ttlMs: positive },
  { requiredKeys: ['type', 'key', 'value', 'lease', 'previous'] },
)

const writeOfBatch = fc.oneof(
  fc.record({ type: fc.constant('put' as const), key, value, ttlMs }, { requiredKeys: ['type', 'key', 'value'] }),
  fc.record({ type: fc.constant('delete' as const), key }),
  fc.record({ type: fc.constant('increment' as const), key, by: fc.maxSafeInteger(), ttlMs }),
)

const FIELDS: FieldsOf<Command> = {
  openSession: fc.record({ ttlMs, clientNonce: fc.uint8Array({ minLength: 16, maxLength: 16 }) }),
  closeSession: fc.record({ session: positive }),
  keepAlive: fc.record({ session: positive }),
  put: fc.record({ key, value, ttlMs }, { requiredKeys: ['key', 'value'] }),
  append: fc.record({ key, value }),
  delete: fc.record({ key }),
  compareAndPut: fc.record({
    key,
    value,
    expected: fc.oneof(fc.record({ modRevision: natural, value: fc.option(value) }), fc.record({ modRevision: fc.constant(null), value })),
  }),
  txn: fc.array(txnPut, { maxLength: 2 }).map((success) => ({ txn: { compares: [], success, failure: [] } })),
  compact: fc.record({ revision: natural }),
  leaseGrant: fc.record({ lease, ttlMs }),
  leaseRevoke: fc.record({ lease }),
  leaseKeepAlive: fc.record({ lease }),
  increment: fc.record({ key, by: fc.maxSafeInteger(), ttlMs, isWindow: fc.constant(true) }, { requiredKeys: ['key', 'by', 'ttlMs'] }),
  bumpRevision: fc.record({ by: natural, atLeast: natural, markCompacted: fc.boolean() }),
  acquire: fc.record({ key, value, ttlMs, lease }),
  batch: fc
    .tuple(
      fc.option(fc.oneof(plainStamp, orderedStamp).filter(({ sequence }) => sequence < 2 ** 52)),
      fc.array(writeOfBatch, { minLength: 1, maxLength: MAX_BATCH_WRITES }),
    )
    .map(([stamp, writes]) => ({
      stamp,
      writes: writes.map((write, at) => ({ ...write, stamp: stamp && { ...stamp, sequence: stamp.sequence + at } })),
    })),
  putSeries: fc.record({
    stamp: orderedStamp.filter(({ sequence }) => sequence < 2 ** 52),
    puts: fc.array(fc.record({ key, value, ttlMs }), { minLength: 1, maxLength: MAX_SERIES_PUTS }),
  }),
  advance: fc.constant({}),
  space: fc.record({ full: fc.boolean() }),
  alarm: fc.record({ raise: fc.boolean(), alarm: fc.record({ kind: fc.constantFrom('noSpace', 'corrupt', 'full'), member: lease }) }),
  auth: fc.record({ change: fc.oneof(...authChanges) }),
  epoch: fc.record(
    {
      clusterVersion: natural,
      id: natural,
      maxHistoryBytes: natural,
      restarted: fc.boolean(),
      clockRevision: natural,
      isLimitSet: fc.constant(true),
      revisionFloor: natural,
      retention,
    },
    { requiredKeys: ['clusterVersion', 'id', 'maxHistoryBytes', 'restarted'] },
  ),
  clock: fc.record({ term: natural, wallMs: natural }),
  wallClock: fc.record({ term: natural, offsetMs: fc.maxSafeInteger() }),
  leaseRenewals: fc.record({ leases: fc.array(lease) }),
  closeLeases: fc.record({ term: natural, leases: fc.array(fc.record({ lease, renewedAtMs: natural })) }),
}

const TYPES = Object.keys(FIELDS) as Command['type'][]

/** One generator for each kind of stamp that the command can carry, with and without a user. */
function commandsOf(type: Command['type']): fc.Arbitrary<Command>[] {
  const stamps = COMMAND_TRAITS[type].isWrite ? STAMPS.map((stamp) => fc.record({ stamp })) : [fc.constant({})]
  const users = fc.record({ user }, { requiredKeys: [] })
  return stamps.map((stamp) => fc.tuple<object[]>(stamp, FIELDS[type], users).map((parts) => Object.assign({ type }, ...parts) as Command))
}

/** Without the operations of transactions, whose unused flag bits every release ignores. */
const command = fc.oneof(...TYPES.flatMap(commandsOf)).filter((one) => one.type !== 'txn' || one.txn.success.length === 0)

describe('command codec', () => {
  it('returns buffers that later calls do not overwrite', () => {
    const values = Array.from({ length: 300 }, (_, at) => new Uint8Array(at % 50 === 49 ? 100_000 : (at * 37) % 3000).fill(at))
    const key = new Uint8Array([1])
    const all = values.map((value) => encodeCommand({ type: 'put', stamp: null, key, value }))
    all.forEach((encoded, at) => expect(decodeCommand(encoded)).toEqual({ type: 'put', stamp: null, key, value: values[at] }))
  })

  it.each(TYPES)('round-trips %s with every kind of stamp', async (type) => {
    const roundTrips = (given: Command): void => {
      expect(decodeCommand(encodeCommand(given))).toEqual(given)
    }
    for (const commands of commandsOf(type)) await fc.assert(fc.property(commands, roundTrips))
  })

  it('round-trips every kind of stamp from cluster version 8 on, whichever version introduced the command', async () => {
    await fc.assert(
      fc.property(fc.oneof(...STAMPS), fc.integer({ min: 1, max: 8 }), (stamp, kindVersion) => {
        const writer = new ByteWriter(64)
        writeStamp(writer, stamp, 8, kindVersion)
        const reader = new ByteReader(writer.take(), 'stamp')
        expect(readStamp(reader, 8, kindVersion, null)).toEqual(stamp)
        expect(reader.remaining).toBe(0)
      }),
    )
  })

  it('gives each type of command a number that no wrapper has', () => {
    for (const number of Object.values(Wrapper)) expect(kindNumbered(number)).toBeUndefined()
  })

  it('rejects mutated or truncated bytes with a BalsaError, unless they encode a command exactly', async () => {
    await fc.assert(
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
    expect(code([9 + MAX_CLUSTER_VERSION, 4])).toBe('VERSION_MISMATCH')
    const put = [4, 0, 1, 97, 0]
    expect(code([9, ...put])).toBe('decoded')
    for (let version = 2; version <= MAX_CLUSTER_VERSION; version++) expect(code([8 + version, ...put])).toBe('VERSION_MISMATCH')
    expect(code([12, 24])).toBe('VERSION_MISMATCH')
    expect(code([12, 25])).toBe('VERSION_MISMATCH')
    expect(code([15, 25, 0])).toBe('MALFORMED')
    expect(code([15, 25, 1, 2, 1, 2])).toBe('MALFORMED')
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
