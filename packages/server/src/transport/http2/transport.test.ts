import { EventEmitter } from 'node:events'
import type { Socket } from 'node:net'
import { ManualClock } from '@balsa/raft'
import { expect, it } from 'vitest'
import { DEFAULT_GRPC_LIMITS } from '../grpc/limits.js'
import { Flag, FrameType } from './frames.js'
import { frame, Peer } from './peer.test-support.js'
import { Http2Transport } from './transport.js'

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
