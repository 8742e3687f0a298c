/**
 * Delays the bytes of a connection, or of a stream of HTTP/2, so the response behaves as it does on a slow network. `cork()` would not do:
 * `end()` undoes it.
 *
 * Ending the connection is delayed too, so that a hold loses no response. Suppose that a handler changes `sessions/ann`, redirects, and
 * then throws because it cannot send a mail. Express destroys the connection, while the redirect still waits for the session's write. A
 * browser that gets no bytes repeats its POST. So `destroy` waits until the write has ended and the redirect has left. The same holds for
 * `server.close()`. A handler that still waits for its write, as in `session.save(() => res.send())`, has no response to lose, so its
 * connection ends at once.
 */
import type { ServerResponse } from 'node:http'
import type { ServerHttp2Stream } from 'node:http2'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { setImmediate as nextIteration } from 'node:timers/promises'

/** Released bytes get as long to leave as they were held, and at least this long. A client that does not read gets no more. */
const MIN_LINGER_MS = 1000

type Method = (...given: unknown[]) => unknown
type Done = (error?: Error | null) => void

const UNAVAILABLE = 'HTTP/1.1 503 Service Unavailable\r\nConnection: close\r\nContent-Length: 0\r\n\r\n'

/** What differs between a connection of HTTP/1 and a stream of HTTP/2. */
interface Transport {
  isOpen(): boolean
  /** Whether the response's headers are final. */
  hasResponse(): boolean
  /** Whether a `destroy` has discarded corked bytes. */
  hasDiscarded?(): boolean
  /** Absent for HTTP/2, which express-session does not support. Fastify reports a failed save itself. */
  readonly replacing?: {
    /** Whether no byte of the response has been passed on. */
    isPossible(): boolean
    /** Writes a last chunk, in case the response has written none, and ends the output. */
    end(): void
  }
  /** An output that has ended emits this when all of it has left. */
  readonly sentEvent: 'finish' | 'close'
}

export class HeldOutput {
  readonly #output: Duplex
  readonly #transport: Transport
  readonly #writes = new Set<Promise<unknown>>()
  readonly #heldSends = new Set<Promise<unknown>>()
  #heldSinceMs = 0
  #lingersUntilMs = 0
  #draining: Promise<void> | null = null
  /** Once a 503 is `due`, it leaves in place of the next chunk. The chunks after it are dropped. */
  #replacement: 'due' | 'sent' | null = null

  constructor(output: Duplex, transport: Transport) {
    this.#output = output
    this.#transport = transport
    const [write, writev] = [output._write.bind(output), output._writev?.bind(output)]
    const held = <Given extends unknown[]>(send: (...given: Given) => void) =>
      this.delayed((...given: Given) => (this.#replacement === null ? send(...given) : this.#sendReplacement(write, given.at(-1) as Done)))
    output._write = held(write)
    if (writev !== undefined) output._writev = held(writev)
  }

  get isHolding(): boolean {
    return this.#writes.size > 0 || this.#heldSends.size > 0
  }

  /**
   * Whether ending the output now would lose bytes that could have left if the store were instant. They need not have been written yet:
   * express-session sends a response without a body only when its write has ended. Corked bytes would not have left.
   */
  get isBehind(): boolean {
    if (!this.#transport.isOpen()) return false
    const isCatchingUp = this.#output.writableLength > 0 && performance.now() < this.#lingersUntilMs
    const isCorked = this.#output.writableCorked > 0 || this.#transport.hasDiscarded?.() === true
    const isWaiting = !isCorked && this.#transport.hasResponse() ? this.isHolding : this.#heldSends.size > 0
    return isWaiting || this.#draining !== null || isCatchingUp
  }

  /** With `replacesIfFailed`, a response that was made before the failure is replaced. A later one may have been made in view of it. */
  holdUntil(write: Promise<unknown>, replacesIfFailed: boolean): void {
    const transport = this.#transport
    const mayReplace = replacesIfFailed && transport.replacing?.isPossible() === true
    const end = (): void => void this.#writes.delete(write)
    this.#writes.add(write)
    write.then(end, () => {
      end()
      if (!mayReplace || this.#replacement !== null || !transport.isOpen() || !transport.hasResponse()) return
      this.#replacement = 'due'
      transport.replacing?.end()
    })
  }

  #sendReplacement(write: Duplex['_write'], done: Done): void {
    if (this.#replacement === 'sent') return done()
    this.#replacement = 'sent'
    write(UNAVAILABLE, 'latin1', done)
  }

  /** Makes each call of `send` wait for the writes and the sends that are pending then. Later writes do not hold it up. */
  delayed<Given extends unknown[]>(send: (...given: Given) => void): (...given: Given) => void {
    return (...given) => {
      if (!this.isHolding) return send(...given)
      if (this.#heldSends.size === 0) this.#heldSinceMs = performance.now()
      const sending: Promise<unknown> = Promise.allSettled([...this.#writes, ...this.#heldSends])
        .then(() => {
          this.#heldSends.delete(sending)
          this.#lingersUntilMs = performance.now() + Math.max(MIN_LINGER_MS, performance.now() - this.#heldSinceMs)
          send(...given)
        })
        .catch((error: Error) => this.#output.destroy(error))
      this.#heldSends.add(sending)
    }
  }

  /** Sends what has been written so far, before the output is destroyed. */
  drain(): Promise<void> {
    return (this.#draining ??= this.#drain())
  }

  /**
   * Drops what the application writes after its `destroy`, so that an aborted response cannot look complete. The exception is what is
   * written as soon as the session's write has ended, because express-session keeps a response's last byte until then.
   */
  async #drain(): Promise<void> {
    const output = this.#output
    const [write, end] = [output.write.bind(output) as Method, output.end.bind(output) as Method]
    let isDropping = this.#writes.size === 0
    const drops = (): boolean => (isDropping ||= this.#writes.size > 0)
    Object.assign(output, {
      write: (...given: unknown[]) => !drops() && write(...given),
      end: (...given: unknown[]) => (drops() ? output : end(...given)),
    })
    await Promise.allSettled([...this.#writes, ...this.#heldSends])
    await nextIteration()
    isDropping = true
    while (this.#heldSends.size > 0) await Promise.allSettled(this.#heldSends)
    await this.#flush(write)
    await nextIteration()
    Object.assign(output, { write, end })
    this.#draining = null
    this.#lingersUntilMs = 0
  }

  async #flush(write: Method): Promise<void> {
    const output = this.#output
    const { sentEvent } = this.#transport
    if (!this.#transport.isOpen() || output.errored || (sentEvent === 'finish' && output.writableLength === 0)) return
    const { promise: flushed, resolve } = Promise.withResolvers()
    const timer = setTimeout(resolve, Math.max(1, this.#lingersUntilMs - performance.now()))
    if (output.writableEnded) output.once(sentEvent, resolve)
    else write('', resolve)
    await flushed
    clearTimeout(timer)
  }
}

/** Makes a method that ends `outputs` wait for their held bytes. */
function delayEnding<Name extends string>(target: Record<Name, unknown>, name: Name, outputs: Iterable<HeldOutput>): void {
  const end = (target[name] as Method).bind(target)
  target[name] = (...given: unknown[]) => {
    const behind = [...outputs].filter((output) => output.isBehind)
    if (behind.length === 0) return end(...given)
    void Promise.all(behind.map((output) => output.drain())).then(() => end(...given))
    return target
  }
}

interface HttpSocket extends Socket {
  readonly _parent?: Socket | null
  readonly _httpMessage?: (ServerResponse & { readonly _header?: string | null; readonly _headerSent?: boolean }) | null
  readonly writableBuffer?: readonly { readonly chunk: unknown }[]
}

/** Node.js corks the socket at a response's first write, so the headers may still be in its buffer. */
function isUnsent({ _httpMessage: response, writableBuffer }: HttpSocket): boolean {
  if (!response) return false
  const chunk = writableBuffer?.[0]?.chunk
  return response._headerSent !== true || (typeof chunk === 'string' && chunk.startsWith(String(response._header)))
}

export function heldConnection(socket: HttpSocket): HeldOutput {
  // A response's `destroy` discards the chunks of this tick, and then uncorks the socket. Those chunks would not have left.
  let isDiscarded = false
  const uncork = socket.uncork.bind(socket)
  socket.uncork = () => {
    isDiscarded ||= socket._httpMessage?.destroyed === true
    uncork()
  }
  const held = new HeldOutput(socket, {
    isOpen: () => !socket.destroyed && socket._parent?.destroyed !== true,
    hasResponse: () => socket._httpMessage?.headersSent === true,
    hasDiscarded: () => isDiscarded,
    replacing: {
      isPossible: () => isUnsent(socket),
      end() {
        // For the application's access log.
        if (socket._httpMessage) socket._httpMessage.statusCode = 503
        if (socket.writable) socket.write(UNAVAILABLE)
        socket.destroySoon()
      },
    },
    sentEvent: 'finish',
  })
  delayEnding(socket, 'destroy', [held])
  // With TLS, a server's `connection` event gives the application this TCP socket.
  if (socket._parent) delayEnding(socket._parent, 'destroy', [held])
  return held
}

const streamsOfConnections = new WeakMap<object, Set<HeldOutput>>()

/** HTTP/2 sends the headers and the end of a stream apart from its chunks. */
export function heldStream(stream: ServerHttp2Stream): HeldOutput {
  const { session: connection } = stream
  const isOpen = (): boolean => !stream.destroyed && !stream.closed && connection?.destroyed === false
  const held = new HeldOutput(stream, { isOpen, hasResponse: () => stream.headersSent, sentEvent: 'close' })
  const respond = stream.respond.bind(stream)
  const respondLater = held.delayed((...given: Parameters<typeof respond>) => {
    Reflect.deleteProperty(stream, 'headersSent')
    if (isOpen()) respond(...given)
  })
  stream._final = held.delayed(stream._final.bind(stream))
  stream.respond = (headers, options) => {
    if (!held.isHolding) return respond(headers, options)
    // Node.js would otherwise send default headers before the first chunk.
    Object.defineProperty(stream, 'headersSent', { value: true, configurable: true })
    respondLater(headers, options)
  }
  for (const name of ['destroy', 'close'] as const) delayEnding(stream, name, [held])
  if (connection === undefined) return held
  if (!streamsOfConnections.has(connection)) delayEnding(connection, 'destroy', streamsOfConnections.getOrInsert(connection, new Set()))
  const streams = streamsOfConnections.get(connection)?.add(held)
  stream.once('close', () => streams?.delete(held))
  return held
}
