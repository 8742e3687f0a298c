import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import type { Connect } from '@balsa/host/internal'
import type { MemberLink } from './member-link.js'

/** Clients need an endpoint that has the form of an address. Nothing is ever sent to this one. */
export const NOMINAL_ENDPOINT = '127.0.0.1:1'

/** Lets the clients of a client port reach a shared store's member. They write at once, so a stream buffers that during the handshake. */
export const clientConnect =
  (link: MemberLink): Connect =>
  (_target, onReady) => {
    const closed = new AbortController()
    const dialed = link.withRoute(closed.signal, async (route) => (await link.dial(route, { purpose: 'client' }, closed.signal)).socket)
    const whenDialed = (use: (socket: Socket) => unknown): void => void dialed.then(use, (error: Error) => stream.destroy(error))
    const stream: Duplex = new Duplex({
      allowHalfOpen: false,
      read: () => whenDialed((socket) => socket.resume()),
      write: (chunk: Uint8Array, _encoding, done) => {
        // Node's HTTP client ends a request with an empty write. If the member has already responded and closed the connection, even
        // that write fails with EPIPE, which would destroy the socket before the response is read.
        if (chunk.length === 0) done()
        else whenDialed((socket) => socket.write(chunk, () => done()))
      },
      final: (done) => whenDialed((socket) => socket.end(() => done())),
      destroy: (error, done) => {
        closed.abort()
        done(error)
      },
    })
    whenDialed((socket) => {
      socket.on('data', (chunk) => stream.push(chunk) || socket.pause())
      socket.once('close', () => stream.push(null))
      onReady()
    })
    return stream as Socket
  }
