import { EventEmitter } from 'node:events'
import type { Socket } from 'node:net'
import { ManualClock } from '@balsa/raft'
import { expect, it } from 'vitest'
import { DEFAULT_GRPC_LIMITS } from '../grpc/limits.js'
import { Flag, FrameType } from './frames.js'
import { frame, Peer } from './peer.test-support.js'
import { Http2Transport } from './transport.js'

const PROBE = Buffer.of(2, 4, 16, 16, 9, 14, 7, 7)

/** A transport on a socket that completes a write only when the test says so. */
function connected() {
  const peer = Peer.greeted()
  const writes: { readonly bytes: Buffer; readonly complete: () => void }[] = []
  const write = (bytes: Buffer, complete: () => void): boolean => writes.push({ bytes, complete }) > 0
  const socket = Object.assign(new EventEmitter(), { write, writableLength: 0 }) as unknown as Socket
  const events = { needsFlush: (transport: Http2Transport) => transport.flush(), closed: () => undefined }
  return { peer, writes, transport: new Http2Transport(socket, peer.connection, new ManualClock(), DEFAULT_GRPC_LIMITS, events) }
}

it('acknowledges a ping at once', () => {
  const { transport, writes } = connected()
  transport.receive(frame(FrameType.PING, 0, 0, Buffer.alloc(8)))
  expect(writes.map(({ bytes }) => bytes)).toEqual([frame(FrameType.PING, Flag.ACK, 0, Buffer.alloc(8))])
})

it("acknowledges a Go client's window probe ahead of the next response, in the same write", () => {
  const { peer, transport, writes } = connected()
  transport.receive(Buffer.concat([frame(FrameType.PING, 0, 0, PROBE), peer.headers(1)]))
  expect(writes).toEqual([])
  peer.seen[0]?.stream.respond([':status', '200'], false, true)
  transport.touch()
  const acknowledgement = frame(FrameType.PING, Flag.ACK, 0, PROBE)
  expect(writes).toHaveLength(1)
  expect(writes[0]?.bytes.subarray(0, acknowledgement.length)).toEqual(acknowledgement)
  expect(writes[0]?.bytes.length).toBeGreaterThan(acknowledgement.length)
})

it('acknowledges a window probe at the next tick if nothing else is sent', () => {
  const { transport, writes } = connected()
  transport.receive(frame(FrameType.PING, 0, 0, PROBE))
  transport.tick(1)
  expect(writes.map(({ bytes }) => bytes)).toEqual([frame(FrameType.PING, Flag.ACK, 0, PROBE)])
})

it('reuses the memory of a write only after the socket has completed it', () => {
  const { peer, transport, writes } = connected()
  const send = (fill: string): void => {
    peer.connection.output.append(Buffer.alloc(5000, fill))
    transport.touch()
  }
  send('a')
  send('b')
  expect(writes[0]?.bytes).toEqual(Buffer.alloc(5000, 'a'))
  writes[0]?.complete()
  send('c')
  expect(writes[2]?.bytes.buffer).toBe(writes[0]?.bytes.buffer)
  expect(writes[1]?.bytes).toEqual(Buffer.alloc(5000, 'b'))
})
