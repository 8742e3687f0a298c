import type { Adapter } from 'socket.io-adapter'

/** The adapter of a namespace, as in `io.of('/').adapter`. */
export interface SocketAdapter extends Adapter {
  /** Returns the namespace's rooms on all servers, including each socket's own room. It fails as `fetchSockets` does. */
  allRooms(): Promise<Set<string>>
}

/**
 * Reaches the sockets of all servers from a process that is no server. A call that sends resolves when its message is durable, and throws
 * INVALID if it cannot be encoded. You need not await it: a failure also prints a warning, and is never an unhandled rejection.
 */
export interface SocketEmitter {
  /** Selects a namespace. The default is `/`. */
  of(namespace: string): SocketEmitter
  /** Selects the sockets in any of these rooms. The default is all sockets. */
  to(rooms: string | readonly string[]): SocketEmitter
  /** The same as `to`. */
  in(rooms: string | readonly string[]): SocketEmitter
  /** Leaves out the sockets in these rooms. */
  except(rooms: string | readonly string[]): SocketEmitter
  /** Sets whether servers compress the event. */
  compress(compress: boolean): SocketEmitter
  /** Lets servers drop the event for clients that are not ready to receive it. */
  readonly volatile: SocketEmitter
  /** Sends an event to the selected sockets. Throws INVALID for a reserved name or an acknowledgement callback. */
  emit(event: string, ...values: unknown[]): Promise<void>
  /** Sends an event to the namespace's listeners on every server. Throws as `emit` does. */
  serverSideEmit(event: string, ...values: unknown[]): Promise<void>
  /** Makes the selected sockets join rooms. */
  socketsJoin(rooms: string | readonly string[]): Promise<void>
  /** Makes the selected sockets leave rooms. */
  socketsLeave(rooms: string | readonly string[]): Promise<void>
  /** Disconnects the selected sockets from the namespace. With `close`, also closes their connections. */
  disconnectSockets(close?: boolean): Promise<void>
}
