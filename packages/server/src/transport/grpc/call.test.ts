/** Tests the memory limits and deadlines of calls. grpc-conformance.slow.test.ts covers everything else. */
import { ManualClock } from '@balsa/raft'
import { beforeEach, expect, it } from 'vitest'
import type { FlatFields } from '../http2/hpack/decoder.js'
import { GrpcCall } from './call.js'
import { CallHost } from './call-host.js'
import { DEFAULT_GRPC_LIMITS } from './limits.js'
import type { Method } from './method.js'
import { readRequest } from './request-info.js'
import { GrpcCode } from './status.js'

const MIB = 1024 * 1024
const FIELDS: FlatFields = [':method', 'POST', ':path', '/t.T/Ignore', 'content-type', 'application/grpc']
/** A handler that never reads its requests. */
const IGNORE = { kind: 'bidi', handler: () => new Promise<void>(() => undefined) } as const
const EMPTY_MESSAGES = Buffer.alloc(5 * 1000)

let host: CallHost
let clock: ManualClock

beforeEach(() => {
  clock = new ManualClock()
  host = new CallHost(clock, { ...DEFAULT_GRPC_LIMITS, maxHeldBytes: 16 * MIB }, () => undefined)
})

/** Opens a call and sends as much as flow control allows. */
function flooded(
  chunk: Buffer,
  method: Method = IGNORE,
): { readonly sentBytes: number; readonly refused: boolean; readonly call: GrpcCall } {
  let window = DEFAULT_GRPC_LIMITS.streamWindowBytes
  let refused = false
  const end = (): void => void (refused = true)
  const wire = {
    remote: { address: '', certificateName: '' },
    queuedBytes: 0,
    respond: end,
    send: () => true,
    end,
    reset: end,
    consumed: (bytes: number) => void (window += bytes),
  }
  const call = new GrpcCall(host, wire, readRequest(FIELDS, 'POST', '/t.T/Ignore', new Map([['/t.T/Ignore', method]])), method)
  call.begin(false)
  let sentBytes = 0
  for (; !refused && window >= chunk.length && sentBytes < 64 * MIB; window -= chunk.length) {
    call.onData(chunk, 0, chunk.length, false)
    sentBytes += chunk.length
  }
  return { sentBytes, refused, call }
}

it('applies backpressure based on the memory that unread messages use, even if they are empty', () => {
  const { sentBytes, refused, call } = flooded(EMPTY_MESSAGES)
  expect(refused).toBe(false)
  expect(sentBytes).toBeLessThan(MIB / 2)
  call.onClosed()
  expect(host.requests.bytes).toBe(0)
})

it('limits the total request memory of all calls', () => {
  const calls = Array.from({ length: 20 }, () => flooded(Buffer.concat([Buffer.from([0, 0, 0, 0x27, 0x10]), Buffer.alloc(10_000)])))
  expect(calls.map(({ refused }) => refused)).toContain(true)
  expect(host.requests.bytes).toBeLessThanOrEqual(16 * MIB)
})

it('evicts calls that have held request memory for seconds, to admit a new one', () => {
  const message = Buffer.concat([Buffer.from([0, 0, 0, 0x27, 0x10]), Buffer.alloc(10_000)])
  const calls = Array.from({ length: 20 }, () => flooded(message))
  clock.advance(5000)
  expect(flooded(message).refused).toBe(false)
  expect(calls[0]?.call.cancelled?.message).toMatch(/the server needs the memory/)
  expect(host.requests.bytes).toBeLessThanOrEqual(16 * MIB)
})

it('evicts large requests whose handlers are waiting, but never small ones', () => {
  const method = { kind: 'unary', handler: () => new Promise<Uint8Array>(() => undefined) } as const
  const waiting = (bytes: number): GrpcCall => {
    const { call } = flooded(Buffer.alloc(DEFAULT_GRPC_LIMITS.streamWindowBytes + 1), method)
    const message = Buffer.alloc(5 + bytes)
    message.writeUInt32BE(bytes, 1)
    call.onData(message, 0, message.length, false)
    call.onEnd()
    return call
  }
  const calls = [waiting(100), ...Array.from({ length: 8 }, () => waiting(2 * MIB))]
  clock.advance(5000)
  calls.push(waiting(2 * MIB))
  expect(calls.flatMap(({ cancelled }, at) => (cancelled === null ? [] : [at]))).toEqual([1])
})

it("aborts a stream's signal when its handler fails", async () => {
  const { call } = flooded(EMPTY_MESSAGES, { kind: 'bidi', handler: () => Promise.reject(new Error('failed')) })
  const { signal } = call
  await clock.advanceAsync(0)
  expect(signal.aborted).toBe(true)
})

it('limits open calls per address, and frees the slots when they end', () => {
  const limited = new CallHost(new ManualClock(), { ...DEFAULT_GRPC_LIMITS, maxOpenCalls: 3, maxOpenCallsPerAddress: 2 }, () => undefined)
  for (let count = 0; count < 2; count++) limited.began('10.0.0.1')
  expect(['10.0.0.1', '10.0.0.2'].map((address) => limited.canAccept(address))).toEqual([false, true])
  limited.began('10.0.0.2')
  expect(limited.canAccept('10.0.0.2')).toBe(false)
  for (let count = 0; count < 2; count++) limited.settled('10.0.0.1')
  expect(limited.canAccept('10.0.0.1')).toBe(true)
})

it('counts a call as open from its first frame, because an incomplete request uses memory too', () => {
  const method = { kind: 'unary', handler: () => Promise.resolve(new Uint8Array(0)) } as const
  const wire = {
    remote: { address: '', certificateName: '' },
    queuedBytes: 0,
    respond() {},
    send: () => true,
    end() {},
    reset() {},
    consumed() {},
  }
  const info = readRequest(FIELDS, 'POST', '/t.T/Ignore', new Map([['/t.T/Ignore', method]]))
  const calls = Array.from({ length: 3 }, () => new GrpcCall(host, wire, info, method))
  for (const call of calls) call.begin(false)
  expect(host.openCalls).toBe(3)
  const [lost, late, broken] = calls
  lost?.onClosed()
  late?.onTick(DEFAULT_GRPC_LIMITS.requestTimeoutMs)
  broken?.onData(Buffer.from([1, 0, 0, 0, 0]), 0, 5, true)
  expect(host.openCalls).toBe(0)
})

it.each([300, 5200])('ends a call at its deadline of %i ms, between two sweeps', (timeoutMs) => {
  const ignore = (): void => undefined
  const remote = { address: '', certificateName: '' }
  const wire = { remote, queuedBytes: 0, respond: ignore, send: () => true, end: ignore, reset: ignore, consumed: ignore }
  const info = readRequest([...FIELDS, 'grpc-timeout', `${timeoutMs}m`], 'POST', '/t.T/Ignore', new Map([['/t.T/Ignore', IGNORE]]))
  const call = new GrpcCall(host, wire, info, IGNORE)
  call.begin(false)
  for (let elapsedMs = 1; elapsedMs < timeoutMs; elapsedMs++) {
    clock.advance(1)
    if (elapsedMs % DEFAULT_GRPC_LIMITS.sweepIntervalMs === 0) call.onTick(clock.now())
  }
  expect(call.cancelled).toBeNull()
  clock.advance(1)
  expect(call.cancelled).toMatchObject({ code: GrpcCode.DEADLINE_EXCEEDED })
})
