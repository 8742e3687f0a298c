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
  readonly #unauthenticated = new Map<string, Open>()
  #count = 0

  constructor(limits: ConnectionLimits) {
    this.#limits = limits
  }

  /** Admits a connection, and reports any eviction to `onEvicted`. Returns false if members hold all slots; the caller then closes it. */
  admit(socket: Socket, onEvicted: (remote: string) => void): boolean {
    const address = socket.remoteAddress ?? 'unknown'
    const { maxConnections, maxConnectionsPerAddress } = this.#limits
    if ((this.#byAddress.get(address) ?? 0) >= maxConnectionsPerAddress && !this.#evict(address, onEvicted)) return false
    if (this.#count >= maxConnections && !this.#evict(null, onEvicted)) return false
    const remote = `${address}:${socket.remotePort}`
    const open: Open = { socket, address, isCounted: true }
    this.#unauthenticated.set(remote, open)
    this.#count += 1
    this.#byAddress.set(address, (this.#byAddress.get(address) ?? 0) + 1)
    socket.once('close', () => {
      if (this.#unauthenticated.get(remote) === open) this.#unauthenticated.delete(remote)
      this.#untrack(open)
    })
    return true
  }

  /** Marks the connection from `remote` (address and port) as a member's or an operator's, which protects it from eviction. */
  isMember(remote: string): void {
    this.#unauthenticated.delete(remote)
  }

  /** Frees the slot of an authenticated client, which counts against the limits for clients instead. */
  release(remote: string): void {
    const open = this.#unauthenticated.get(remote)
    this.#unauthenticated.delete(remote)
    if (open !== undefined) this.#untrack(open)
  }

  /** Evicts the oldest unauthenticated connection from this address, or from any address if it is null. */
  #evict(address: string | null, onEvicted: (remote: string) => void): boolean {
    for (const [remote, candidate] of this.#unauthenticated) {
      if (address !== null && candidate.address !== address) continue
      this.#unauthenticated.delete(remote)
      this.#untrack(candidate)
      candidate.socket.destroy()
      onEvicted(remote)
      return true
    }
    return false
  }

  #untrack(open: Open): void {
    if (!open.isCounted) return
    open.isCounted = false
    const { address } = open
    this.#count -= 1
    const left = (this.#byAddress.get(address) ?? 1) - 1
    if (left === 0) this.#byAddress.delete(address)
    else this.#byAddress.set(address, left)
  }
}
