/**
 * Relays a browser's requests from loopback to a member's peer port, where the secret gives them all rights.
 *
 * Every site in the browser and every user of the machine can reach a loopback port. So a request must have a random key as the first
 * segment of its path, which the console's relative URLs keep. A cookie would not do, because a browser sends it to every port of the host,
 * and so to other users' servers. In case the key leaks, `Host` and `Origin` must also be those of the console's own page.
 */
import { randomBytes, timingSafeEqual } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders, type IncomingMessage, request as send, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { pipeline } from 'node:stream/promises'
import { messageOf } from '@balsa/util/internal'
import type { PeerPorts } from './peer-ports.js'

const HOST = '127.0.0.1'
const KEY_BYTES = 24
/** Any port is allowed, because a tunnel such as `ssh -L` may change it. */
const LOOPBACK_HOST = /^(?:127\.0\.0\.1|localhost|\[::1\])(?::\d+)?$/i
const REQUEST_HEADERS: ReadonlySet<string> = new Set(['accept', 'content-type', 'content-length', 'transfer-encoding'])
/** The response headers that describe the member's connection or framing, and not the content. */
const FRAMING_HEADERS: ReadonlySet<string> = new Set(['connection', 'keep-alive', 'content-length', 'transfer-encoding'])

export class ConsoleProxy {
  readonly #prefix = `/${randomBytes(KEY_BYTES).toString('hex')}/`
  readonly #server = createServer((request, response) => this.#handle(request, response))
  readonly #members: PeerPorts
  readonly #endpointsTag: string

  /** The console shows `endpoints` in its `balsactl` commands. */
  constructor(members: PeerPorts, endpoints: readonly string[]) {
    this.#members = members
    const escaped = endpoints.join(',').replace(/[&"<>]/g, (character) => `&#${character.charCodeAt(0)};`)
    this.#endpointsTag = `<meta name="balsa-endpoints" content="${escaped}">\n`
  }

  /** Resolves with the console's URL, which contains the key. */
  async listen(port: number): Promise<string> {
    await once(this.#server.listen(port, HOST), 'listening')
    return `http://${HOST}:${(this.#server.address() as AddressInfo).port}${this.#prefix}`
  }

  close(): void {
    this.#server.close().closeAllConnections()
  }

  #handle(request: IncomingMessage, response: ServerResponse): void {
    if (!this.#hasKey(request) || !isFromOwnPage(request)) return fail(response, 403, 'Open the whole URL that balsactl console printed.')
    this.#relay(request, response).catch((error: unknown) => {
      if (response.headersSent) response.destroy()
      else fail(response, 502, messageOf(error))
    })
  }

  #hasKey({ url = '' }: IncomingMessage): boolean {
    const [given, expected] = [Buffer.from(url.slice(0, this.#prefix.length)), Buffer.from(this.#prefix)]
    return given.length === expected.length && timingSafeEqual(given, expected)
  }

  /** Sends the request to one member, once. A write whose response is lost may have been applied. */
  async #relay(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { socket, endpoint } = await this.#members.dial()
    if (request.socket.destroyed) return void socket.destroy()
    response.once('close', () => socket.destroy())
    const forwarded = send({
      createConnection: () => socket,
      method: request.method,
      path: request.url?.slice(this.#prefix.length - 1),
      headers: { ...select(request.headers, (name) => REQUEST_HEADERS.has(name)), host: endpoint },
    })
    const received = await new Promise<IncomingMessage>((resolve, reject) =>
      request.pipe(forwarded.on('response', resolve).on('error', reject)),
    )
    const headers = select(received.headers, (name) => !FRAMING_HEADERS.has(name))
    response.writeHead(received.statusCode ?? 502, headers)
    await pipeline(received, response, { end: false })
    response.end(headers['content-type']?.startsWith('text/html') === true ? this.#endpointsTag : undefined)
  }
}

/** Refuses another site's name that resolves to loopback (DNS rebinding), and a request that another site's page has sent. */
function isFromOwnPage({ headers: { host = '', origin } }: IncomingMessage): boolean {
  return LOOPBACK_HOST.test(host) && (origin === undefined || origin === `http://${host}`)
}

const select = (headers: IncomingHttpHeaders, isKept: (name: string) => boolean): IncomingHttpHeaders =>
  Object.fromEntries(Object.entries(headers).filter(([name]) => isKept(name)))

function fail(response: ServerResponse, status: number, text: string): void {
  const headers = { 'Content-Type': 'text/plain; charset=utf-8', 'X-Content-Type-Options': 'nosniff', Connection: 'close' }
  response.writeHead(status, headers).end(`${text}\n`)
}
