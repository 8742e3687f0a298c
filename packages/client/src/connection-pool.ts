export interface PooledConnection {
  /** Whether the connection accepts new requests. */
  readonly usable: boolean
  /** Called before the connection gets a new request. It may make the connection unusable. */
  closeIfStale?(): void
  close(reason: string): void
}

/** A client's connections: one per server for new requests, plus replaced ones that still await responses. */
export class ConnectionPool<Connection extends PooledConnection> {
  readonly #open: (endpoint: string, onClosed: () => void) => Connection
  readonly #current = new Map<string, Connection>()
  readonly #all = new Set<Connection>()

  /** `open` creates a connection. That connection calls `onClosed` when it closes, but never before `open` returns. */
  constructor(open: (endpoint: string, onClosed: () => void) => Connection) {
    this.#open = open
  }

  /** Returns the usable connection to `endpoint`, and opens one if necessary. */
  to(endpoint: string): Connection {
    const existing = this.#current.get(endpoint)
    existing?.closeIfStale?.()
    if (existing?.usable === true) return existing
    const connection = this.#open(endpoint, () => {
      this.#all.delete(connection)
      if (this.#current.get(endpoint) === connection) this.#current.delete(endpoint)
    })
    this.#current.set(endpoint, connection)
    this.#all.add(connection)
    return connection
  }

  /** Closes all connections, including replaced ones. */
  close(reason: string): void {
    for (const connection of [...this.#all]) connection.close(reason)
  }
}
