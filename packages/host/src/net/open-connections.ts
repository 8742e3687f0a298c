import type { Socket } from 'node:net'

interface Open {
  readonly socket: Socket
  readonly address: string
  /** False once the connection has been evicted, even if it has not closed yet. */
  isCounted: boolean
}

export interface ConnectionLimits {
  readonly maxConnections: number
  readonly maxConnectionsPerAddress: number
}

/**
 * Limits incoming connections. At the limit, a connection that has not completed its handshake is evicted for the new one. Otherwise an
 * attacker could partition the members by opening idle connections.
 */
export class OpenConnections {
  readonly #limits: ConnectionLimits
  readonly #byAddress = new Map<string, number>()
  /** The connections without a completed handshake, oldest first, keyed by address and port. */
  readonly #strangers = new Map<string, Open>()
  #count = 0

  constructor(limits: ConnectionLimits) {
    this.#limits = limits
  }

  /**
   * Returns false if members hold all the slots, and the caller must then close the socket. `onDismissed` reports an evicted connection.
   */
  admit(socket: Socket, onDismissed: (remote: string) => void): boolean {
    const address = socket.remoteAddress ?? 'unknown'
    const { maxConnections, maxConnectionsPerAddress } = this.#limits
    if ((this.#byAddress.get(address) ?? 0) >= maxConnectionsPerAddress && !this.#dismiss(address, onDismissed)) return false
    if (this.#count >= maxConnections && !this.#dismiss(null, onDismissed)) return false
    const remote = `${address}:${socket.remotePort}`
    const open: Open = { socket, address, isCounted: true }
    this.#strangers.set(remote, open)
    this.#count += 1
    this.#byAddress.set(address, (this.#byAddress.get(address) ?? 0) + 1)
    socket.once('close', () => {
      if (this.#strangers.get(remote) === open) this.#strangers.delete(remote)
      this.#forget(open)
    })
    return true
  }

  /** Marks the connection from `remote` (address and port) as a member's, which protects it from eviction. */
  isMember(remote: string): void {
    this.#strangers.delete(remote)
  }

  /** Evicts the oldest unauthenticated connection from this address, or from any address if it is null. */
  #dismiss(address: string | null, onDismissed: (remote: string) => void): boolean {
    for (const [remote, stranger] of this.#strangers) {
      if (address !== null && stranger.address !== address) continue
      this.#strangers.delete(remote)
      this.#forget(stranger)
      stranger.socket.destroy()
      onDismissed(remote)
      return true
    }
    return false
  }

  #forget(open: Open): void {
    if (!open.isCounted) return
    open.isCounted = false
    const { address } = open
    this.#count -= 1
    const left = (this.#byAddress.get(address) ?? 1) - 1
    if (left === 0) this.#byAddress.delete(address)
    else this.#byAddress.set(address, left)
  }
}
