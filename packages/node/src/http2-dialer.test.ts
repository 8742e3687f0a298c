import { constants, createSecureServer, createServer, type Http2Server, type ServerHttp2Stream } from 'node:http2'
import { createServer as createTcpServer, type Server, type Socket } from 'node:net'
import type { Http2Session } from '@balsa/client/internal'
import { afterEach, describe, expect, it } from 'vitest'
import { NodeHttp2Dialer } from './http2-dialer.js'
import { pem } from './tls.test-support.js'

const FIELDS = { ':method': 'POST', ':scheme': 'http', ':path': '/a/b', ':authority': 'test' }

let server: Http2Server | null = null
let rawServer: Server | null = null
let session: Http2Session | null = null

afterEach(async () => {
  session?.close()
  await new Promise<void>((resolve) => (server === null ? resolve() : server.close(() => resolve())))
  await new Promise<void>((resolve) => (rawServer === null ? resolve() : rawServer.close(() => resolve())))
  server = null
  rawServer = null
})

async function serve(onStream: (stream: ServerHttp2Stream, session: NonNullable<ServerHttp2Stream['session']>) => void): Promise<string> {
  const started = createServer()
  server = started
  started.on('session', (one) => one.on('error', () => undefined))
  started.on('stream', (stream: ServerHttp2Stream) => {
    stream.on('error', () => undefined)
    if (stream.session !== undefined) onStream(stream, stream.session)
  })
  await new Promise<void>((resolve) => started.listen(0, '127.0.0.1', resolve))
  const address = started.address()
  return `127.0.0.1:${typeof address === 'object' ? address?.port : ''}`
}

/** Opens a stream and returns its events in order. */
async function eventsOf(endpoint: string, paused = false): Promise<string[]> {
  const dialer = new NodeHttp2Dialer()
  const events: string[] = []
  await new Promise<void>((resolve) => {
    const dialed = dialer.dial(endpoint, {
      onOpen: () => {
        const stream = dialed.open(FIELDS, {
          onHeaders: (fields) => events.push(`headers ${fields[':status']}`),
          onData: (bytes) => events.push(`data ${Buffer.from(bytes).toString()}`),
          onTrailers: (fields) => events.push(`trailers ${fields['grpc-status']}`),
          onClose: (_reason, unprocessed) => {
            events.push(unprocessed ? 'unprocessed' : 'closed')
            resolve()
          },
        })
        if (paused) stream.pause()
        stream.write(Buffer.from('x'), true)
      },
      onGoAway: () => events.push('leaving'),
      onClose: () => {
        events.push('over')
        resolve()
      },
    })
    session = dialed
  })
  return events
}

const text = (value: string): string => `${value.length.toString(16).padStart(2, '0')}${Buffer.from(value).toString('hex')}`
const field = (name: string, value: string): string => `00${text(name)}${text(value)}`
const frame = (typeAndFlags: string, payload: string): string =>
  `${(payload.length / 2).toString(16).padStart(6, '0')}${typeAndFlags}00000001${payload}`

/** The frames of a complete response with data and trailers on stream 1. */
const RESPONSE = [frame('0104', '88'), frame('0000', Buffer.from('hello').toString('hex')), frame('0105', field('grpc-status', '0'))].join(
  '',
)

/** Starts a raw server that sends GOAWAY with `lastStreamId`. The Node.js server cannot: it reports all streams as processed. */
function leaving(lastStreamId: number): Promise<string> {
  const goAway = Buffer.from('0000080700'.padEnd(34, '0'), 'hex')
  goAway.writeUInt32BE(lastStreamId, 9)
  return onRequest((socket) => socket.write(goAway))
}

async function onRequest(answer: (socket: Socket) => void): Promise<string> {
  const settings = Buffer.from('000000040000000000', 'hex')
  const raw = createTcpServer((socket) => {
    socket.on('error', () => undefined)
    socket.write(settings)
    // Respond only once the request has arrived. It follows the connection preface and the settings.
    let bytes = 0
    socket.on('data', (data) => {
      bytes += data.length
      if (bytes > 70) answer(socket)
    })
  })
  rawServer = raw
  await new Promise<void>((resolve) => raw.listen(0, '127.0.0.1', resolve))
  const address = raw.address()
  return `127.0.0.1:${typeof address === 'object' ? address?.port : ''}`
}

describe('NodeHttp2Dialer', () => {
  it('delivers headers, data and trailers in order', async () => {
    const endpoint = await serve((stream) => {
      stream.respond({ ':status': 200 }, { waitForTrailers: true })
      stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }))
      stream.end('hello')
    })
    expect(await eventsOf(endpoint)).toEqual(['headers 200', 'data hello', 'trailers 0', 'closed'])
  })

  it('sends no request to a server that closes the connection before its SETTINGS frame', async () => {
    const raw = createTcpServer((socket) => socket.on('error', () => undefined).once('data', () => socket.end()))
    rawServer = raw
    await new Promise<void>((resolve) => raw.listen(0, '127.0.0.1', resolve))
    const address = raw.address()
    expect(await eventsOf(`127.0.0.1:${typeof address === 'object' ? address?.port : ''}`)).toEqual(['over'])
  })

  it('delivers no trailers if the connection ends before the data was read', async () => {
    const endpoint = await onRequest((socket) => socket.end(Buffer.from(RESPONSE, 'hex')))
    expect(await eventsOf(endpoint)).toEqual(['headers 200', 'data hello', 'trailers 0', 'closed'])
    expect((await eventsOf(endpoint, true)).slice(0, 2)).toEqual(['headers 200', 'closed'])
  })

  it("reports a stream as unprocessed only if it was refused or its ID exceeds GOAWAY's last stream ID", async () => {
    expect(await eventsOf(await serve((stream) => stream.close(constants.NGHTTP2_REFUSED_STREAM)))).toEqual(['unprocessed'])
    expect(await eventsOf(await serve((stream) => stream.close(constants.NGHTTP2_INTERNAL_ERROR)))).toEqual(['closed'])
    expect(await eventsOf(await leaving(0))).toEqual(['leaving', 'unprocessed'])
    expect(await eventsOf(await serve((_stream, one) => one.goaway(constants.NGHTTP2_REFUSED_STREAM, 1)))).toEqual(['leaving', 'closed'])
    expect((await eventsOf(await serve((_stream, one) => one.destroy()))).slice(0, 2)).toEqual(['leaving', 'closed'])
  })

  it('reports a missing client certificate before the first stream, and to later streams', async () => {
    const strict = createSecureServer({ ca: pem('ca.pem'), cert: pem('server.pem'), key: pem('server.key'), requestCert: true })
    strict.on('sessionError', () => undefined)
    await new Promise<void>((resolve) => strict.listen(0, '127.0.0.1', resolve))
    const address = strict.address()
    const port = typeof address === 'object' ? address?.port : ''
    const dialer = new NodeHttp2Dialer({ ca: pem('ca.pem') })
    let dialed: Http2Session | null = null
    const nothing = (): void => undefined
    const reason = await new Promise<string>((resolve) => {
      dialed = dialer.dial(`https://127.0.0.1:${port}`, { onOpen: nothing, onGoAway: nothing, onClose: resolve })
    })
    expect(reason).toMatch(/certificate required/)
    const later = await new Promise<string>((resolve) => {
      dialed?.open(FIELDS, { onHeaders: nothing, onData: nothing, onTrailers: nothing, onClose: resolve })
    })
    expect(later).toMatch(/certificate required/)
    await new Promise<void>((resolve) => strict.close(() => resolve()))
  })

  it('a session can be closed during its TLS handshake', async () => {
    const secure = createSecureServer({ cert: pem('server.pem'), key: pem('server.key') })
    rawServer = secure
    secure.on('sessionError', () => undefined)
    // Close when the server has sent its part, so that the handshake still completes.
    secure.once('keylog', () => setImmediate(() => session?.close()))
    await new Promise<void>((resolve) => secure.listen(0, '127.0.0.1', resolve))
    const address = secure.address()
    const endpoint = `https://127.0.0.1:${typeof address === 'object' ? address?.port : ''}`
    const events: string[] = []
    await new Promise<void>((resolve) => {
      const handlers = { onOpen: () => events.push('open'), onGoAway: () => events.push('leaving'), onClose: () => resolve() }
      session = new NodeHttp2Dialer({ ca: pem('ca.pem') }).dial(endpoint, handlers)
    })
    expect(events).toEqual([])
  })

  it('a session can be closed while it is still connecting', async () => {
    const endpoint = await serve(() => undefined)
    const events: string[] = []
    await new Promise<void>((resolve) => {
      const handlers = { onOpen: () => events.push('open'), onGoAway: () => events.push('leaving'), onClose: () => resolve() }
      new NodeHttp2Dialer().dial(endpoint, handlers).close()
    })
    expect(events).toEqual([])
  })

  it('closes the session for a refused connection or an invalid address', async () => {
    const endpoint = await serve(() => undefined)
    await new Promise<void>((resolve) => server?.close(() => resolve()))
    expect(await eventsOf(endpoint)).toEqual(['over'])
    expect(await eventsOf('no address at all')).toEqual(['over'])
  })
})
