/**
 * Finds the in-memory adapter of a Socket.IO server. That class calls the server's internals, so it must be of the server's own version.
 * An import of `socket.io-adapter` could give any version that the package manager has placed beside Balsa, or none.
 */
import { BalsaError } from '@balsa/raft'
import type { Adapter } from 'socket.io-adapter'

export interface SocketNamespace {
  readonly name: string
  readonly server: object
  use(middleware: (socket: unknown, next: () => void) => void): unknown
}

/** @throws INVALID before Socket.IO 4, which introduced the calls that reach other servers' sockets. */
export function checkNamespace(namespace: object): asserts namespace is SocketNamespace {
  if ('server' in namespace && 'fetchSockets' in namespace) return
  throw new BalsaError('INVALID', 'createAdapter: the adapter needs socket.io 4.0 or later', { hint: 'Run npm install socket.io@4.' })
}

/** Asks a new, unattached server for its default adapter. Skips the application's subclasses, whose constructors may have effects. */
export function localAdapterOf(server: object): typeof Adapter {
  const parent = Reflect.getPrototypeOf(server)
  if (parent !== null && 'adapter' in parent) return localAdapterOf(parent)
  const Server = server.constructor as new () => { adapter(): typeof Adapter }
  return new Server().adapter()
}
