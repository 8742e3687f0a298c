import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { MessageQueue } from './message-queue.js'
import { MessageReader } from './message-reader.js'
import { RequestMetadata, responseFields } from './metadata.js'
import type { MethodTable } from './method.js'
import { readRequest } from './request-info.js'
import { encodeGrpcMessage, GrpcCode, GrpcError } from './status.js'
import { parseGrpcTimeout } from './timeout.js'

describe('grpc-message', () => {
  it.each([
    ['plain text', 'plain text'],
    ['100%', '100%25'],
    ['ä\n', '%C3%A4%0A'],
    [' x ', '%20x%20'],
    ['', ''],
  ])('percent-encodes the status message %j', (message, encoded) => expect(encodeGrpcMessage(message)).toBe(encoded))
  it('encodes a million inner spaces without quadratic work', () => {
    const message = `a${' '.repeat(1_000_000)}b`
    expect(encodeGrpcMessage(message) === message).toBe(true)
  })
  it('round-trips any status message through percent-encoding', async () => {
    await fc.assert(
      fc.property(fc.string({ unit: 'grapheme' }), (message) => {
        const encoded = encodeGrpcMessage(message)
        expect(decodeURIComponent(encoded)).toBe(Buffer.from(message).toString())
        expect(encoded).toMatch(/^[\x20-\x7e]*$/)
      }),
    )
  })
})

describe('grpc-timeout', () => {
  it.each([
    ['1H', 3_600_000],
    ['2M', 120_000],
    ['3S', 3000],
    ['250m', 250],
    ['500u', 0.5],
    ['99999999n', 99.999999],
    ['', null],
    ['5', null],
    ['5x', null],
    ['-5S', null],
    ['123456789S', null],
  ])('parses the grpc-timeout %j', (value, ms) => expect(parseGrpcTimeout(value)).toBe(ms))
})

describe('message reader', () => {
  it('splits the input into the same messages however the bytes are chunked', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.uint8Array({ maxLength: 3000 }), { maxLength: 8 }),
        fc.iterator(fc.integer({ min: 1, max: 2500 })),
        (messages, cuts) => {
          const bytes = Buffer.concat(
            messages.flatMap((message) => [Buffer.from([0, 0, 0, message.length >> 8, message.length & 255]), message]),
          )
          const found: Uint8Array[] = []
          const reader = new MessageReader(3000, (message) => found.push(message))
          for (let at = 0; at < bytes.length;) {
            const end = Math.min(bytes.length, at + (cuts.next().value ?? 1))
            reader.push(bytes, at, end)
            at = end
          }
          expect(found.map((message) => Buffer.from(message))).toEqual(messages.map((message) => Buffer.from(message)))
          expect([reader.isPartial, reader.heldBytes]).toEqual([false, 0])
        },
      ),
    )
  })
  it('allocates for the bytes received, not for the announced length', () => {
    const reader = new MessageReader(1 << 30, () => {})
    reader.push(Buffer.from([0, 63, 0, 0, 0, 1, 2, 3]), 0, 8)
    expect(reader.heldBytes).toBeLessThanOrEqual(1024)
  })
})

describe('message queue', () => {
  it('yields queued messages in order, waits for more, and ends when the client does', async () => {
    const queue = new MessageQueue(() => {})
    queue.push(Uint8Array.of(1))
    const first = queue.next()
    const second = queue.next()
    queue.push(Uint8Array.of(2))
    queue.end()
    expect([await first, await second, await queue.next()]).toEqual([
      { done: false, value: Uint8Array.of(1) },
      { done: false, value: Uint8Array.of(2) },
      { done: true, value: undefined },
    ])
  })
  it('drops the queued messages when the call fails', async () => {
    const queue = new MessageQueue(() => {})
    queue.push(Uint8Array.of(1))
    queue.fail(new GrpcError(GrpcCode.CANCELLED, 'gone'))
    await expect(queue.next()).rejects.toThrow('gone')
    expect(queue.bytes).toBe(0)
  })
})

describe('metadata', () => {
  it("reads a field's first value by its name", () => {
    const metadata = new RequestMetadata([':path', '/', 'a', '1', 'te', 'trailers', 'a', '2'])
    expect({ repeated: metadata.get('a'), absent: metadata.get('x') }).toEqual({ repeated: '1', absent: undefined })
  })
  it.each([
    [[['Upper', 'x']]],
    [[['grpc-status', '0']]],
    [[[':status', '200']]],
    [[['a', 'x\r\n']]],
    [[['a-bin', 'text']]],
    [[['a', Uint8Array.of(1)]]],
  ] as const)('refuses the response metadata %j', (entries) => expect(() => responseFields(entries)).toThrow(TypeError))
})

describe('request', () => {
  it('refuses a path that names Object.prototype properties with UNIMPLEMENTED', () => {
    const info = readRequest(['content-type', 'application/grpc'], 'POST', '/__proto__/constructor', new Map())
    expect(info.refusal).toContain('12')
  })

  it.each([
    ['/a.B/Nothing', 'unknown method Nothing for service a.B'],
    ['/a.C/Do', 'unknown service a.C'],
    ['/a', 'malformed method name: "/a"'],
  ])('tells a request for %s which part of its path is unknown', (path, text) => {
    const methods: MethodTable = new Map([['/a.B/Do', { kind: 'unary', handler: (request) => request }]])
    expect(readRequest(['content-type', 'application/grpc'], 'POST', path, methods).refusal).toContain(text)
  })
})
