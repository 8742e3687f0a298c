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

export class HeldOutput {
  readonly #output: Duplex
  readonly #isOpen: () => boolean
  readonly #hasResponse: () => boolean
  readonly #sentEvent: 'finish' | 'close'
  readonly #writes = new Set<Promise<unknown>>()
  readonly #heldSends = new Set<Promise<unknown>>()
  #heldSinceMs = 0
  #lingersUntilMs = 0
  #draining: Promise<void> | null = null

  /** `hasResponse` holds once the headers are final. An output that has ended emits `sentEvent` when all of it has left. */
  constructor(output: Duplex, isOpen: () => boolean, hasResponse: () => boolean, sentEvent: 'finish' | 'close') {
    this.#output = output
    this.#isOpen = isOpen
    this.#hasResponse = hasResponse
    this.#sentEvent = sentEvent
    output._write = this.delayed(output._write.bind(output))
    if (output._writev) output._writev = this.delayed(output._writev.bind(output))
  }

  get isHolding(): boolean {
    return this.#writes.size > 0 || this.#heldSends.size > 0
  }

  /**
   * Whether ending the output now would lose bytes that could have left if the store were instant. They need not have been written yet:
   * express-session sends a response without a body only when its write has ended. Corked bytes would not have left.
   */
  get isBehind(): boolean {
    if (!this.#isOpen()) return false
    const isCatchingUp = this.#output.writableLength > 0 && performance.now() < this.#lingersUntilMs
    const isWaiting = this.#output.writableCorked === 0 && this.#hasResponse() ? this.isHolding : this.#heldSends.size > 0
    return isWaiting || this.#draining !== null || isCatchingUp
  }

  holdUntil(write: Promise<unknown>): void {
    const end = (): void => void this.#writes.delete(write)
    this.#writes.add(write)
    write.then(end, end)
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
    if (!this.#isOpen() || output.errored || (this.#sentEvent === 'finish' && output.writableLength === 0)) return
    let timer: NodeJS.Timeout | undefined
    await new Promise((resolve) => {
      timer = setTimeout(resolve, Math.max(1, this.#lingersUntilMs - performance.now()))
      if (output.writableEnded) output.once(this.#sentEvent, resolve)
      else write('', resolve)
    })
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

export function heldConnection(
  socket: Socket & { readonly _parent?: Socket | null; readonly _httpMessage?: ServerResponse | null },
): HeldOutput {
  const isOpen = (): boolean => !socket.destroyed && socket._parent?.destroyed !== true
  const held = new HeldOutput(socket, isOpen, () => socket._httpMessage?.headersSent === true, 'finish')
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
  const held = new HeldOutput(stream, isOpen, () => stream.headersSent, 'close')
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
  const streams = streamsOfConnections.get(connection) ?? new Set()
  if (!streamsOfConnections.has(connection)) delayEnding(connection, 'destroy', streams)
  streamsOfConnections.set(connection, streams.add(held))
  stream.once('close', () => streams.delete(held))
  return held
}
