import type { Socket } from 'node:net'
import { type Connect, parseAddress, socketFailure } from '@balsa/host/internal'
import { BalsaError } from '@balsa/raft'
import { messageOf } from '@balsa/util/internal'

/** Opens connections to one of a cluster's peer ports. It stays with a member for as long as that member accepts them. */
export class PeerPorts {
  readonly #endpoints: readonly string[]
  readonly #connect: Connect
  readonly #timeoutMs: number
  readonly #sockets = new Set<Socket>()
  #current = 0
  #isClosed = false

  /** `timeoutMs` limits the handshake with each member. */
  constructor(endpoints: readonly string[], connect: Connect, timeoutMs: number) {
    this.#endpoints = endpoints
    this.#connect = connect
    this.#timeoutMs = timeoutMs
  }

  /** Resolves with an authenticated connection. Rejects with DEADLINE, and each member's reason, if no member accepts one. */
  async dial(): Promise<{ readonly socket: Socket; readonly endpoint: string }> {
    const failures: string[] = []
    for (const endpoint of [...this.#endpoints.slice(this.#current), ...this.#endpoints.slice(0, this.#current)]) {
      if (this.#isClosed) break
      try {
        const socket = await this.#open(endpoint)
        this.#current = this.#endpoints.indexOf(endpoint)
        return { socket, endpoint }
      } catch (error) {
        failures.push(`${endpoint}: ${messageOf(error)}`)
      }
    }
    throw new BalsaError('DEADLINE', ['cannot reach a member', ...failures].join('; '))
  }

  /** Ends every connection, also those that are still being opened. */
  close(): void {
    this.#isClosed = true
    for (const socket of this.#sockets) socket.destroy()
  }

  #open(endpoint: string): Promise<Socket> {
    return new Promise((resolve, reject) => {
      const address = parseAddress(endpoint)
      const socket = this.#connect({ ...address, name: address.host }, () => {
        clearTimeout(timer)
        resolve(socket)
      })
      const timer = setTimeout(() => socket.destroy(new Error(`no response within ${this.#timeoutMs} ms`)), this.#timeoutMs)
      this.#sockets.add(socket)
      socket.on('error', (error) => reject(new Error(socketFailure(error))))
      socket.once('close', () => {
        clearTimeout(timer)
        this.#sockets.delete(socket)
        reject(new Error('connection closed'))
      })
    })
  }
}
