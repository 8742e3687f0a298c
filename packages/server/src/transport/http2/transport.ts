import type { Socket } from 'node:net'
import { Scheduler } from '@balsa/machine/internal'
import type { Clock, Timer } from '@balsa/raft'
import { ReadThrottle } from '@balsa/service/internal'
import { recycle } from './byte-output.js'
import type { Http2Connection } from './connection.js'

export interface TransportLimits {
  /** When a connection's socket is full and this many response bytes are queued, the server stops reading from the connection. */
  readonly pauseAboveBytes: number
  /** A client that reads nothing of its pending output for this long is disconnected. */
  readonly slowReaderTimeoutMs: number
  /** How long a client has to read the last frames of a closing connection. */
  readonly lingerMs: number
}

export interface TransportEvents {
  /** Called when the transport has output to write at the end of this tick. */
  needsFlush(transport: Http2Transport): void
  /** The socket is closed. Called once. */
  closed(transport: Http2Transport): void
}

/**
 * Connects an Http2Connection to its TCP or TLS socket. Writes once per tick, blocks the streams while the socket is full, and stops
 * reading from a client that does not read.
 */
export class Http2Transport {
  readonly connection: Http2Connection
  readonly #socket: Socket
  readonly #throttle: ReadThrottle<Buffer>
  readonly #clock: Clock
  readonly #limits: TransportLimits
  readonly #events: TransportEvents
  #flushScheduled = false
  #blocked = false
  /** When the socket last made progress, and how many bytes it held then. */
  #stuckSinceMs: number | null = null
  #stuckBytes = 0
  #ended = false
  #linger: Timer | null = null

  constructor(socket: Socket, connection: Http2Connection, clock: Clock, limits: TransportLimits, events: TransportEvents) {
    this.#socket = socket
    this.#throttle = new ReadThrottle(socket, Scheduler.of(clock), (chunk) => this.#take(chunk))
    this.connection = connection
    this.#clock = clock
    this.#limits = limits
    this.#events = events
    socket.on('data', (chunk: Buffer) => this.receive(chunk))
    socket.on('drain', () => this.#drained())
    socket.on('end', () => this.#peerEnded())
    // Ignore socket errors, which would otherwise crash the process. The close event follows them.
    socket.on('error', () => {})
    socket.once('close', () => this.#closed())
  }

  receive(chunk: Buffer): void {
    this.#throttle.receive(chunk)
  }

  #take(chunk: Buffer): void {
    this.connection.receive(chunk, this.#clock.now())
    this.#afterInput()
  }

  tick(nowMs: number): void {
    this.connection.tick(nowMs)
    this.#afterInput()
    this.#checkProgress(nowMs)
  }

  /** Schedules a write at the end of this tick, if the connection has output or has ended. */
  touch(): void {
    if (this.#flushScheduled || (this.connection.output.length === 0 && !this.connection.ended)) return
    this.#flushScheduled = true
    this.#events.needsFlush(this)
  }

  flush(): void {
    this.#flushScheduled = false
    const { connection } = this
    const socket = this.#socket
    if (!this.#blocked && connection.output.length > 0) {
      const frames = connection.output.view()
      const memory = connection.output.detach()
      // A TLS socket never completes a write at once, so the memory comes back through the callback.
      const free = socket.write(frames, (error) => error ?? recycle(memory))
      if (!free) this.#block()
      else if (connection.hasMore) this.#clock.defer(() => this.#continue())
    }
    if (connection.ended) this.#end()
  }

  destroy(): void {
    this.#socket.destroy()
  }

  #afterInput(): void {
    const { connection } = this
    this.touch()
    if (this.#blocked && connection.queuedBytes + this.#socket.writableLength > this.#limits.pauseAboveBytes) this.#throttle.hold()
  }

  #continue(): void {
    this.connection.pump()
    this.touch()
  }

  #block(): void {
    this.#blocked = true
    this.connection.setBlocked(true)
  }

  #drained(): void {
    this.#blocked = false
    this.#stuckSinceMs = null
    this.connection.setBlocked(false)
    this.#throttle.release()
    this.touch()
  }

  #checkProgress(nowMs: number): void {
    const { writableLength } = this.#socket
    if (writableLength === 0) this.#stuckSinceMs = null
    else if (this.#stuckSinceMs === null || writableLength !== this.#stuckBytes) {
      this.#stuckSinceMs = nowMs
      this.#stuckBytes = writableLength
    } else if (nowMs - this.#stuckSinceMs >= this.#limits.slowReaderTimeoutMs) this.#socket.destroy()
  }

  /** The client has closed its side, which ends the connection because HTTP/2 has no half-close. */
  #peerEnded(): void {
    this.connection.lost()
    this.touch()
  }

  #end(): void {
    if (this.#ended) return
    this.#ended = true
    this.#socket.end()
    // Keep reading and discarding input, because closing with unread input would make the kernel drop the last frames sent.
    this.#throttle.release()
    this.#linger = this.#clock.setTimer(this.#limits.lingerMs, () => this.#socket.destroy())
  }

  #closed(): void {
    this.#linger?.cancel()
    this.connection.lost()
    this.#events.closed(this)
  }
}
