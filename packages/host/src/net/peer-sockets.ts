import { createServer, type Server, type Socket } from 'node:net'
import { type Connect, connectPlain, SOCKET_OPTIONS } from './sockets.js'

/** Where sockets between members come from: plain TCP here, TLS elsewhere. */
export interface PeerSockets {
  readonly connect: Connect
  /** A server that is not listening yet. `onConnection` for each connection on which bytes may be sent. */
  createServer(onConnection: (socket: Socket) => void): Server
  /**
   * Whether the other side of an accepted connection has proved to be at `host`, a name or an IP address. Without TLS nobody proves
   * anything.
   */
  isFor(socket: Socket, host: string): boolean
}

export const PLAIN_SOCKETS: PeerSockets = {
  connect: connectPlain,
  createServer: (onConnection) => createServer(SOCKET_OPTIONS, onConnection),
  isFor: () => true,
}
