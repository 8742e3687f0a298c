import type { Connection, ConnectionHandlers } from '@balsa/raft/internal'
import type { Pausable } from '../flow/read-throttle.js'

/** The server's end of a client connection. `close` flushes the buffered output before closing. */
export interface ClientStream extends Connection, Pausable {
  /** Closes at once and discards buffered output. Default: `close`. */
  destroy?(): void
}

export interface ClientStreamHandlers extends ConnectionHandlers {
  /** Called when the buffered output has been sent. */
  onDrain(): void
  /** Called when the client half-closes the connection. Requests that it has already sent still get responses. */
  onEnd(): void
}
