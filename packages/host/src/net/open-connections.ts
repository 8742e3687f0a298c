import type { Socket } from 'node:net'

interface Open {
  readonly socket: Socket
  readonly address: string
  /** Not once it was dismissed, though it may not be closed yet. */
  isCounted: boolean
}

export interface ConnectionLimits {
  readonly maxConnections: number
  readonly maxConnectionsPerAddress: number
}

/**
 * Counts incoming connections. Whoever has not shown yet that he is a member makes room for the next one when there are too many: otherwise
 * a stranger who opens some and says nothing could keep the members from each other.
 */
export class OpenConnections {
  readonly #limits: ConnectionLimits
  readonly #byAddress = new Map<string, number>()
  /** In the order of their arrival, by address and port. */
  readonly #strangers = new Map<string, Open>()
  #count = 0

  constructor(limits: ConnectionLimits) {
    this.#limits = limits
  }

  /** False = there are too many, all of members, and the socket is to be closed. `onDismissed`: of another one, which was closed for it. */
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

  /** The one from `remote`, address and port, is of a member. */
  isMember(remote: string): void {
    this.#strangers.delete(remote)
  }

  /** The stranger who has been there longest: of this address, or of any. */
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
