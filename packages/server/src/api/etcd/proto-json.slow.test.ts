import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { allTypes, anyMessage, foreignRoot } from '../../../../proto/src/foreign.test-support.js'
import { balsav1, etcdserverpb, mvccpb, v3electionpb } from '@balsa/proto'
import { fromJson, fromJsonText, toJson, toJsonPieces, toJsonText } from './proto-json.js'

const { PutRequestType, RangeRequestType, RangeResponseType, TxnRequestType, LeaseGrantRequestType } = etcdserverpb
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text)
const malformed = (message: RegExp): object => expect.objectContaining({ code: 'MALFORMED', message: expect.stringMatching(message) })

describe('JSON encoding', () => {
  it("matches the output of etcd's gateway", () => {
    const response = {
      header: { clusterId: 14_841_639_068_965_178_418n, memberId: 10_276_657_743_932_975_437n, revision: 3, raftTerm: 2 },
      kvs: [{ ...mvccpb.newKeyValue(), key: bytes('foo'), createRevision: 2, modRevision: 3, version: 2, value: bytes('bar') }],
      more: false,
      count: 1,
    }
    expect(toJsonText(RangeResponseType, response)).toBe(
      '{"header":{"cluster_id":"14841639068965178418","member_id":"10276657743932975437","revision":"3","raft_term":"2"},' +
        '"kvs":[{"key":"Zm9v","create_revision":"2","mod_revision":"3","version":"2","value":"YmFy"}],"count":"1"}',
    )
  })

  it('keeps empty messages, and writes .proto field names, 32-bit numbers as numbers and enums by name', () => {
    const put = { ...etcdserverpb.newPutResponse(), header: etcdserverpb.newResponseHeader() }
    expect(toJson(etcdserverpb.PutResponseType, put)).toEqual({ header: {} })
    const ttl = { ...etcdserverpb.newLeaseTimeToLiveResponse(), ID: 7n, TTL: -1, grantedTTL: 5, keys: [bytes('a'), bytes('')] }
    expect(toJson(etcdserverpb.LeaseTimeToLiveResponseType, ttl)).toEqual({ ID: '7', TTL: '-1', grantedTTL: '5', keys: ['YQ==', ''] })
    expect(toJson(etcdserverpb.HashResponseType, { header: null, hash: 4_294_967_295 })).toEqual({ hash: 4_294_967_295 })
    expect(toJson(mvccpb.EventType, { type: 1, kv: null, prevKv: null })).toEqual({ type: 'DELETE' })
    expect(toJson(mvccpb.EventType, { type: 9, kv: null, prevKv: null })).toEqual({ type: 9 })
  })

  it('writes a zero in a oneof or an optional field', () => {
    const compare = { ...etcdserverpb.newCompare(), targetUnion: { case: 'version', value: 0 } as const }
    expect(toJson(etcdserverpb.CompareType, compare)).toEqual({ version: '0' })
    expect(toJson(balsav1.RoleEventType, { ...balsav1.newRoleEvent(), leaderId: 0n })).toEqual({ leader_id: '0' })
  })
})

describe('a large message', () => {
  const kvs = Array.from({ length: 1000 }, (_, at) => ({ ...mvccpb.newKeyValue(), key: bytes(`k${at}`), value: bytes('v'.repeat(100)) }))
  const whole = { ...etcdserverpb.newRangeResponse(), header: etcdserverpb.newResponseHeader(), kvs, count: 1000 }

  it("writes a large message's JSON in chunks, whether it is given whole or in parts", () => {
    const { header, count } = whole
    const parts = [{ header }, { kvs: kvs.slice(0, 600) }, { kvs: [] }, { kvs: kvs.slice(600) }, { count }]
    for (const given of [[whole], parts as unknown as (typeof whole)[]]) {
      const pieces = [...toJsonPieces(RangeResponseType, given)]
      expect(pieces.length).toBeGreaterThan(4)
      expect(Math.max(...pieces.map(({ length }) => length))).toBeLessThan(40_000)
      expect(pieces.join('')).toBe(toJsonText(RangeResponseType, whole))
    }
  })

  it('writes JSON in chunks even if the large list is deeply nested', () => {
    const responses = [{ response: { case: 'responseRange', value: whole } as const }]
    const txn = { ...etcdserverpb.newTxnResponse(), responses }
    const pieces = [...toJsonPieces(etcdserverpb.TxnResponseType, [txn])]
    expect(pieces.length).toBeGreaterThan(4)
    expect(pieces.join('')).toBe(toJsonText(etcdserverpb.TxnResponseType, txn))
  })
})

describe('JSON decoding', () => {
  it('accepts snake_case and camelCase names, and ignores unknown fields', () => {
    const text = '{"key":"Zm9v","range_end":"AA==","sortOrder":"DESCEND","sort_target":4,"keysOnly":true,"what":{"ever":[1]},"limit":null}'
    const expected = {
      ...etcdserverpb.newRangeRequest(),
      key: bytes('foo'),
      rangeEnd: new Uint8Array(1),
      sortOrder: 2,
      sortTarget: 4,
      keysOnly: true,
    }
    expect(fromJsonText(RangeRequestType, text)).toEqual(expected)
  })

  it.each(['', ' \n', '{}'])('reads %j as an empty message', (text) =>
    expect(fromJsonText(RangeRequestType, text)).toEqual(etcdserverpb.newRangeRequest()),
  )

  it('reads 64-bit integers exactly, from strings and from numbers', () => {
    const lease = (text: string): bigint => fromJsonText(PutRequestType, `{"lease": ${text}}`).lease
    expect(lease('"7587862094632321111"')).toBe(7587862094632321111n)
    expect(lease('7587862094632321111')).toBe(7587862094632321111n)
    expect(lease('-9223372036854775808')).toBe(-(2n ** 63n))
    expect(lease('12')).toBe(12n)
    expect(lease('1.2e1')).toBe(12n)
    expect(fromJsonText(LeaseGrantRequestType, '{"TTL":9223372036854775807, "ID":"1"}').TTL).toBe(Number.MAX_SAFE_INTEGER)
  })

  it('reads long numbers without changing digits inside strings', () => {
    const text = '{"name":"7587862094632321111\\\\\\" 7587862094632321112","member":{"ID":7587862094632321113},"x":0.12345678901234567890}'
    expect(fromJsonText(etcdserverpb.AuthenticateRequestType, text).name).toBe('7587862094632321111\\" 7587862094632321112')
    expect(fromJsonText(etcdserverpb.MemberAddResponseType, text).member?.ID).toBe(7587862094632321113n)
  })

  it('accepts base64 in both alphabets, with and without padding', () => {
    for (const text of ['+/+/8A==', '+/+/8A', '-_-_8A==', '-_-_8A']) {
      expect(fromJson(PutRequestType, { key: text }).key).toEqual(Uint8Array.of(0xfb, 0xff, 0xbf, 0xf0))
    }
    expect(fromJson(PutRequestType, { key: '' }).key.length).toBe(0)
  })

  it('accepts base64 with line breaks', () => {
    for (const text of ['Zm9vYmFy\n', 'Zm9v\nYmFy\n', 'Zm\r\n9vYmFy'])
      expect(fromJson(PutRequestType, { key: text }).key).toEqual(bytes('foobar'))
    expect(fromJson(PutRequestType, { key: 'Zg==\n' }).key).toEqual(bytes('f'))
  })

  it('reads transactions', () => {
    const json = {
      compare: [{ target: 'MOD', key: 'Zm9v', mod_revision: '5', result: 'EQUAL' }],
      success: [{ requestPut: { key: 'Zm9v', value: 'YmFy' } }],
      failure: [{ request_range: { key: 'Zm9v' } }, {}],
    }
    const txn = fromJson(TxnRequestType, json)
    expect(txn.compare[0]?.targetUnion).toEqual({ case: 'modRevision', value: 5 })
    expect(txn.success[0]?.request?.case).toBe('requestPut')
    expect(txn.failure.map((op) => op.request?.case ?? null)).toEqual(['requestRange', null])
  })
})

describe('JSON decoding', () => {
  it.each([
    ['invalid JSON', '{"key":', /^not JSON/],
    ['an array', '[]', /RangeRequest: not an object/],
    ['a string', '"x"', /not an object/],
    ['null', 'null', /not an object/],
    ['a number as a key', '{"key":5}', /RangeRequest\.key: not base64/],
    ['an invalid base64 character', '{"key":"a*=="}', /not base64/],
    ['truncated base64', '{"key":"abcde"}', /not base64/],
    ['wrong padding', '{"key":"YQ="}', /not base64/],
    ['a string as a boolean', '{"keys_only":"true"}', /keys_only: not true or false/],
    ['an unknown name', '{"sort_order":"UP"}', /sort_order: "UP" is not one of NONE, ASCEND, DESCEND/],
    ['an inherited property as an enum name', '{"sort_order":"constructor"}', /is not one of/],
    ['a fraction', '{"limit":1.5}', /limit: not a whole number/],
    ['a word as a number', '{"limit":"many"}', /not a whole number/],
    ['too many digits', `{"limit":"${'9'.repeat(50)}"}`, /not a whole number/],
    ['more than 64 bits', '{"limit":"9223372036854775808"}', /does not fit into int64/],
  ])('refuses %s', (_name, text, message) => expect(() => fromJsonText(RangeRequestType, text)).toThrow(malformed(message)))

  it('refuses two cases of a oneof, wrong types, unsafe integers and lone surrogates', () => {
    expect(() => fromJson(etcdserverpb.CompareType, { version: 1, mod_revision: 2 })).toThrow(malformed(/targetUnion is given twice/))
    expect(() => fromJson(TxnRequestType, { compare: {} })).toThrow(malformed(/TxnRequest\.compare: not an array/))
    expect(() => fromJson(TxnRequestType, { compare: [1] })).toThrow(malformed(/TxnRequest\.compare\[0\]: not an object/))
    expect(() => fromJson(RangeResponseType, { count: '9007199254740993' })).toThrow(malformed(/count: a number of more than 53 bits/))
    expect(() => fromJson(v3electionpb.LeaderKeyType, { lease: 'x' })).toThrow(malformed(/whole number/))
    expect(() => fromJsonText(etcdserverpb.AuthenticateRequestType, '{"name":"\\ud800"}')).toThrow(malformed(/name: not a valid string/))
  })

  it('refuses excessive nesting', () => {
    const nested = (levels: number): string => `${'{"success":[{"requestTxn":'.repeat(levels)}{}${'}]}'.repeat(levels)}`
    expect(() => fromJsonText(TxnRequestType, nested(49))).not.toThrow()
    expect(() => fromJsonText(TxnRequestType, nested(50))).toThrow(malformed(/100 deep/))
    expect(() => fromJsonText(TxnRequestType, nested(20_000))).toThrow(malformed(/200 deep/))
  })
})

const root = foreignRoot()

describe.each(allTypes.map((type) => ({ name: type.name, type })))('$name', ({ name, type }) => {
  const foreign = root.lookupType(name)

  it('converts random messages to the same JSON as protobufjs, and back', async () => {
    await fc.assert(
      fc.property(anyMessage(type), (message) => {
        const json = toJson(type, message)
        expect(foreign.toObject(foreign.decode(type.encode(message)), { longs: String, enums: String, bytes: String })).toEqual(json)
        expect(fromJsonText(type, toJsonText(type, message))).toEqual(message)
        expect([...toJsonPieces(type, [message])].join('')).toBe(toJsonText(type, message))
      }),
      { numRuns: 30 },
    )
  })
})
