/**
 * The JSON gateway over a WebSocket, as in etcd. Each incoming message is a request, and each response line is sent as a message. The call
 * is relayed in memory to the HTTP server, which checks origin, host and token as for any other request.
 */
import { createServer, type IncomingMessage, request, type Server } from 'node:http'
import type { Socket } from 'node:net'
import { duplexPair } from 'node:stream'
import type { WebSocket, WebSocketServer } from 'ws'

/** The size limit for an incoming message. It is small because partial messages do not count towards the gateway's memory limit. */
const MAX_MESSAGE_BYTES = 48 * 1024
const TAKES_MANY_REQUESTS = /\/(?:watch|lease\/keepalive)(?:\?|$)/
const INTERNAL_ERROR = 1011

/**
 * Detects a WebSocket request from its first bytes. Node's 'upgrade' event is not used, because it also takes over requests that
 * offer h2c (HTTP/2 without TLS), and those need a normal HTTP/1.1 response.
 */
export function isWebSocketRequest(head: Buffer): boolean {
  const text = head.toString('latin1', 0, 16 * 1024)
  const end = text.indexOf('\r\n\r\n')
  return end > 0 && text.startsWith('GET /v3') && /^upgrade: *websocket$/im.test(text.slice(0, end))
}

/** Creates the WebSocket server. It never listens: pass it connections with `emit('connection')`. */
export function createWebSocketServer(http: Server): Server {
  let loaded: Promise<WebSocketServer> | undefined
  const server = createServer((_request, response) => response.writeHead(400, { Connection: 'close' }).end())
  return server.on('upgrade', (upgrade: IncomingMessage, socket: Socket, head: Buffer) => {
    loaded ??= import('ws').then(
      (ws) => new ws.WebSocketServer({ noServer: true, clientTracking: false, maxPayload: MAX_MESSAGE_BYTES, autoPong: false }),
    )
    loaded
      .then((sockets) => sockets.handleUpgrade(upgrade, socket, head, (client) => relay(client, upgrade, http)))
      .catch(() => socket.destroy())
  })
}

function relay(client: WebSocket, { url = '', headers, socket }: IncomingMessage, http: Server): void {
  const [near, far] = duplexPair()
  const fail = (): void => client.close(INTERNAL_ERROR)
  client.on('error', fail).on('close', () => {
    near.destroy()
    far.destroy()
  })
  // A browser cannot set headers, so it passes its token as a subprotocol.
  const token = /^Bearer, *(.+)/.exec(headers['sec-websocket-protocol'] ?? '')?.[1]
  const passed = Object.entries(headers).filter(([name]) => /^(?:host|origin|authorization|grpc-.*)$/.test(name))
  if (token !== undefined) passed.push(['authorization', token])
  const call = request({ method: 'POST', path: url, headers: Object.fromEntries(passed), setHost: false, createConnection: () => near })
  far.once('close', () => near.push(null))
  http.emit('connection', Object.assign(far, { remoteAddress: socket.remoteAddress }, 'encrypted' in socket ? { encrypted: true } : {}))
  call.on('response', (response) => void sendLines(response, client).then(() => client.close(1000), fail))
  call
    .on('error', fail)
    .on('drain', () => client.resume())
    .flushHeaders()
  // Send a pong only if nothing is queued, so that pongs do not pile up for a client that does not read.
  client.on('ping', (data) => client.bufferedAmount === 0 && client.pong(data))
  client.on('message', (message: Buffer) => {
    if (call.writableEnded) return
    if (!TAKES_MANY_REQUESTS.test(url)) call.end(message)
    else if (!call.write(message)) client.pause()
  })
}

/** Sends each response line as one WebSocket message, with backpressure. A long line is sent in fragments. */
async function sendLines(response: IncomingMessage, client: WebSocket): Promise<void> {
  let isInLine = false
  const send = (text: string, fin: boolean): Promise<void> => {
    isInLine = !fin
    return new Promise((resolve, reject) => client.send(text, { fin }, (error) => (error ? reject(error) : resolve())))
  }
  for await (const chunk of response.setEncoding('utf8') as AsyncIterable<string>) {
    const lines = chunk.split('\n')
    const rest = lines.pop() ?? ''
    for (const line of lines) await send(line, true)
    if (rest !== '') await send(rest, false)
  }
  if (isInLine) await send('', true)
}
