import type { Connection, ConnectionHandlers } from '@balsa/raft'
import type { Pausable } from '../flow/read-throttle.js'

/** The server's end of a client connection. `close` sends what is buffered first. */
export interface ClientStream extends Connection, Pausable {
  /** Closes at once and discards buffered output. Default: `close`. */
  destroy?(): void
}

export interface ClientStreamHandlers extends ConnectionHandlers {
  /** Called when the buffered output has been sent. */
  onDrain(): void
  /** The client has closed its side. Requests that it sent are still answered. */
  onEnd(): void
}
