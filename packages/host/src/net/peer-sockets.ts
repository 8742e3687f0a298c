import { createServer, type Server, type Socket } from 'node:net'
import { type Connect, connectPlain, SOCKET_OPTIONS } from './sockets.js'

/** Creates the sockets between members, with or without TLS. */
export interface PeerSockets {
  readonly connect: Connect
  /**
   * Creates a server that is not listening yet. `onConnection` is called when a connection is ready for data. `onClient` is called instead
   * for a client that has proved that it has the shared secret, so never with certificates or plain TCP. `onOperator` is called for a
   * connection that a host has accepted as its operator's.
   */
  createServer(onConnection: (socket: Socket) => void, onClient?: (socket: Socket) => void, onOperator?: (socket: Socket) => void): Server
  /** Whether the peer of an accepted connection has authenticated as `host`, a name or an IP address. Always true without certificates. */
  isFor(socket: Socket, host: string): boolean
}

export const PLAIN_SOCKETS: PeerSockets = {
  connect: connectPlain,
  createServer: (onConnection) => createServer(SOCKET_OPTIONS, onConnection),
  isFor: () => true,
}
