/**
 * A request to all servers. It awaits those that were registered when it was published, until each has responded or is gone.
 *
 * Server A calls `fetchSockets` while `instances/B` and `instances/C` exist. B responds at once, but C has crashed. The request ends when
 * C's lease expires and its key is deleted. It then reports a departure, so that A can ask again: B's sockets may have changed meanwhile.
 */
import { BalsaError } from '@balsa/raft'
import { type SocketResponse, TYPE } from './messages.js'

/** A response that has waited this long for the others is outdated. */
export const CURRENT_FOR_MS = 1000

/** Why the first responses may no longer be true: a server left without responding, or responded late. */
export type RequestDelay = 'departure' | 'slow server' | null

interface Progress {
  /** The chunks of its sockets so far. They count only if the server lives to send the last one. */
  readonly chunks: unknown[][]
  /** The server's count of its clients, which precedes their acknowledgements, less those that have arrived. */
  missingAcks: number
}

export class ServerRequest {
  /** Resolves when every living server has responded. */
  readonly done: Promise<RequestDelay>
  readonly #onResult: (result: unknown) => void
  /** Null until the request has been published. */
  #awaited: Map<string, Progress> | null = null
  #failure: BalsaError | null = null
  #timer: NodeJS.Timeout | undefined
  #firstResponseMs: number | undefined
  #hasDeparture = false
  #outcome: { resolve(delay: RequestDelay): void; reject(error: unknown): void } | null = null

  /** `onResult` gets each socket or acknowledgement. */
  constructor(onResult: (result: unknown) => void) {
    this.#onResult = onResult
    this.done = new Promise((resolve, reject) => (this.#outcome = { resolve, reject }))
  }

  /** Starts the timeout, unless one is running. */
  limit(ms: number): void {
    if (this.#outcome !== null) this.#timer ??= setTimeout(() => this.fail(this.#timeoutError()), Math.min(ms, 2 ** 31 - 1))
  }

  published(servers: readonly string[]): void {
    this.#awaited = new Map(servers.map((uid) => [uid, { chunks: [], missingAcks: 0 }]))
    this.#endIfComplete()
  }

  receive(server: string, response: SocketResponse): void {
    const progress = this.#awaited?.get(server)
    if (progress === undefined || !this.#record(progress, response)) return
    this.#firstResponseMs ??= performance.now()
    this.#awaited?.delete(server)
    this.#endIfComplete()
  }

  departed(server: string): void {
    if (this.#awaited?.delete(server) !== true) return
    this.#hasDeparture = true
    this.#endIfComplete()
  }

  fail(error: unknown): void {
    this.#outcome?.reject(error)
    this.#end()
  }

  /** Returns whether this was the server's final response. */
  #record(progress: Progress, { type, data }: SocketResponse): boolean {
    switch (type) {
      case TYPE.sockets: {
        progress.chunks.push(data.sockets)
        if (data.more === true) return false
        const sockets = progress.chunks.flat()
        // A chunk could not be published. The server's error follows.
        if (sockets.length < (data.total ?? 0)) return false
        for (const socket of sockets) this.#onResult(socket)
        return true
      }
      case TYPE.serverAck:
        this.#onResult(data.packet)
        return true
      case TYPE.clientCount:
        progress.missingAcks += data.clientCount
        return progress.missingAcks === 0
      case TYPE.clientAck:
        this.#onResult(data.packet)
        progress.missingAcks -= 1
        return progress.missingAcks === 0
      case TYPE.noResult:
        if (data.error !== undefined) this.#failure ??= new BalsaError('OUTCOME_UNKNOWN', `${data.error} (at another Socket.IO server)`)
        return true
    }
  }

  #endIfComplete(): void {
    if (this.#awaited?.size !== 0) return
    if (this.#failure !== null) return this.fail(this.#failure)
    const isSlow = performance.now() - (this.#firstResponseMs ?? Infinity) > CURRENT_FOR_MS
    if (this.#hasDeparture) this.#outcome?.resolve('departure')
    else this.#outcome?.resolve(isSlow ? 'slow server' : null)
    this.#end()
  }

  #end(): void {
    clearTimeout(this.#timer)
    this.#outcome = null
  }

  #timeoutError(): BalsaError {
    const reason = this.#awaited === null ? 'the store has not confirmed the request' : `missing ${this.#awaited.size} responses`
    return new BalsaError('OUTCOME_UNKNOWN', `timeout reached: ${reason}`, {
      hint: 'Check that a majority of the members is running. To outlast a server that has crashed, a timeout must exceed heartbeatTimeout.',
    })
  }
}
