/** Each test keeps a session's write from reaching the store, and looks at what the client has received by then. */
import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import { connect, type Http2ServerResponse, type IncomingHttpHeaders } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { setImmediate as nextIteration } from 'node:timers/promises'
import cookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
import express, { type Request, type Response } from 'express'
import session from 'express-session'
import fastify, { type FastifyReply, type FastifyRequest } from 'fastify'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { ExpressSessionStore } from './express-session.js'
import { FastifySessionStore } from './fastify-session.js'
import type { TestStore } from '../../node/src/test-store/test-store.js'
import { listen, openStore } from './adapters.test-support.js'

type Fetch = (
  url: string,
  init?: { headers?: { cookie: string }; redirect?: 'manual' },
) => Promise<{ headers: Headers; text(): Promise<string> }>

const secret = 's'.repeat(32)
const ignore = (): void => undefined
const userOf = (request: { session: object }): string => (request.session as { user?: string }).user ?? 'nobody'
const logIn = <Session extends object>(request: { session: Session }, user: string): Session => Object.assign(request.session, { user })
const cookieOf = ({ headers }: { headers: Headers }): string | undefined => headers.get('set-cookie')?.split(';')[0]

function delayWrites(store: TestStore) {
  let [start, release] = [ignore, ignore]
  const started = new Promise<void>((resolve) => (start = resolve))
  const released = new Promise<void>((resolve) => (release = resolve))
  for (const name of ['put', 'delete', 'transaction'] as const) {
    const write = store[name].bind(store)
    const delayed = async (...given: unknown[]): Promise<unknown> => {
      start()
      await released
      return Reflect.apply(write, store, given)
    }
    Object.assign(store, { [name]: delayed })
  }
  return { started, release }
}

/** Logs in as ann, requests `/act`, and returns the user of the next page. */
async function userAfterAction(store: TestStore, url: string, send: Fetch = fetch): Promise<string> {
  const first = cookieOf(await send(`${url}/login`)) ?? ''
  const { started, release } = delayWrites(store)
  const received = vi.fn(cookieOf)
  const acting = send(`${url}/act`, { headers: { cookie: first }, redirect: 'manual' }).then(received)
  await started
  for (let other = 0; other < 3; other++) expect(await (await send(`${url}/user`)).text()).toBe('nobody')
  expect(received).not.toHaveBeenCalled()
  release()
  return (await send(`${url}/user`, { headers: { cookie: (await acting) ?? first } })).text()
}

async function expressSite(store: TestStore, act: (request: Request, response: Response) => unknown): Promise<string> {
  const options = { secret, cookie: { maxAge: 600_000 }, resave: false, saveUninitialized: false, unset: 'destroy' } as const
  const app = express().use(session({ ...options, store: new ExpressSessionStore(store) }))
  app.get('/login', (request, response) => void logIn(request, 'ann').save(() => response.end()))
  app.get('/user', (request, response) => void response.send(userOf(request)))
  app.get('/act', (request, response) => void act(request, response))
  return listen(createServer(app))
}

describe('Express', () => {
  it.each<[string, (request: Request) => unknown, string]>([
    ['a change', (request) => logIn(request, 'bob'), 'bob'],
    ['save()', (request) => logIn(request, 'bob').save(), 'bob'],
    ['destroy()', (request) => request.session.destroy(undefined as never), 'nobody'],
    ['destroy(callback)', (request) => request.session.destroy(ignore), 'nobody'],
    ["the store's destroy()", (request) => request.sessionStore.destroy(request.sessionID), 'nobody'],
    ['clear()', (request) => request.sessionStore.clear?.(), 'nobody'],
    ['an unset session', (request) => Object.assign(request, { session: null }), 'nobody'],
    ['an expired cookie', (request) => (request.session.cookie.maxAge = -1), 'nobody'],
    ['regenerate(callback)', (request) => request.session.regenerate(ignore), 'nobody'],
    ['regenerate()', (request) => [request.session.regenerate(undefined as never), logIn(request, 'bob')], 'bob'],
  ])('a redirect waits for %s', async (_, act, user) => {
    const store = await openStore()
    const url = await expressSite(store, (request, response) => [act(request), response.redirect('/user')])
    expect(await userAfterAction(store, url)).toBe(user)
    expect((await store.range({ prefix: 'sessions/' })).count).toBe(user === 'nobody' ? 0 : 1)
  })

  it('the headers of a stream wait for save()', async () => {
    const store = await openStore()
    const url = await expressSite(store, (request, response) => [logIn(request, 'bob').save(), response.flushHeaders()])
    expect(await userAfterAction(store, url)).toBe('bob')
  })

  it('clear() holds no response while it writes its tombstones', async () => {
    const store = await openStore()
    const url = await expressSite(store, (request, response) => [request.sessionStore.clear?.(ignore), response.send('sent')])
    await (await fetch(`${url}/login`)).text()
    const recording = Promise.withResolvers<never>()
    vi.spyOn(store, 'transaction').mockReturnValue(recording.promise)
    expect(await (await fetch(`${url}/act`)).text()).toBe('sent')
    expect((await store.range({ prefix: 'sessions/' })).count).toBe(0)
    recording.reject(new Error('no majority'))
  })

  it("a logout holds no other user's response", async () => {
    const store = await openStore()
    const url = await expressSite(store, (request, response) => [request.sessionStore.destroy('other'), response.send('sent')])
    const { release } = delayWrites(store)
    expect(await (await fetch(`${url}/act`)).text()).toBe('sent')
    release()
  })

  it('server.close() sends a held response, and then closes its connection', async () => {
    const store = await openStore()
    let server: Server | undefined
    const url = await expressSite(store, (request, response) => {
      server = request.socket.server as Server
      request.sessionStore.destroy(request.sessionID)
      response.send('sent')
    })
    const { started, release } = delayWrites(store)
    const receiving = fetch(`${url}/act`).then((response) => response.text())
    await started
    await fetch(`${url}/user`)
    const closing = new Promise((resolve) => server?.close(resolve))
    release()
    expect(await Promise.all([receiving, closing])).toEqual(['sent', undefined])
  })

  it('a response of which nothing would have left is destroyed at once', async () => {
    const store = await openStore()
    const url = await expressSite(store, (request, response) => [request.session.destroy(ignore), response.write('a'), response.destroy()])
    const { release } = delayWrites(store)
    await expect(fetch(`${url}/act`)).rejects.toThrow('fetch failed')
    release()
  })

  it.each<[string, (request: Request, response: Response) => unknown]>([
    ['a timeout', (_, response) => response.setTimeout(1)],
    ['closeAllConnections()', (request) => (Reflect.get(request.socket, 'server') as Server).closeAllConnections()],
  ])('%s does not wait for the store while the handler does', async (_, end) => {
    const store = await openStore()
    const url = await expressSite(store, (request, response) => [logIn(request, 'bob').save(() => response.send()), end(request, response)])
    const { release } = delayWrites(store)
    onTestFinished(release)
    await expect(fetch(`${url}/act`)).rejects.toThrow('fetch failed')
    release()
  })

  it('a failed write replaces a response that was destroyed after its first chunk', async () => {
    const store = await openStore()
    const { release } = delayWrites(store)
    const url = await expressSite(store, async (request, response) => {
      logIn(request, 'bob').save(ignore)
      response.write('a')
      await nextIteration()
      response.write('b')
      response.destroy()
      await store.close()
      release()
    })
    expect((await fetch(`${url}/act`)).status).toBe(503)
  })

  it('a failed write releases the response', async () => {
    const store = await openStore()
    const url = await expressSite(store, (request, response) => [request.session.destroy(ignore), response.send('sent')])
    await store.close()
    expect((await fetch(`${url}/act`)).status).toBe(503)
  })
})

describe('a connection that is ended during a hold', () => {
  type Act = (request: Request, response: Response) => unknown

  /** Runs `end` after `respond`, and only then lets the session's write reach the store. */
  async function responseAfter(respond: Act, end: Act) {
    const store = await openStore()
    const { release } = delayWrites(store)
    let closing: Promise<unknown> | undefined
    const url = await expressSite(store, async (request, response) => {
      closing = new Promise((resolve) => request.socket.once('close', resolve))
      for (const step of [respond, end, ignore, release]) {
        step(request, response)
        await nextIteration()
      }
    })
    const response = await fetch(`${url}/act`, { redirect: 'manual' })
    expect((await store.range({ prefix: 'sessions/' })).count).toBe(1)
    return { response, closing }
  }

  it.each<[string, Act]>([
    ['an error', (request) => request.next?.(new Error('no mail template'))],
    ['destroySoon()', (request) => request.socket.destroySoon()],
    ['destroy(error)', (_, response) => response.destroy(new Error('late'))],
    ['closeAllConnections()', (request) => (Reflect.get(request.socket, 'server') as Server).closeAllConnections()],
  ])('still sends the redirect after %s', async (_, end) => {
    const { response, closing } = await responseAfter((request, sent) => [logIn(request, 'bob'), sent.redirect('/thanks')], end)
    expect([response.status, response.headers.get('location')]).toEqual([302, '/thanks'])
    await closing
  })

  it.each<[string, Act, number]>([
    ['sendStatus(204)', (_, response) => response.sendStatus(204), 204],
    ['writeHead(303).end()', (_, response) => response.writeHead(303).end(), 303],
  ])('still sends %s, which has no body, after an error', async (_, respond, status) => {
    const fail: Act = (request) => request.next?.(new Error('no mail template'))
    const { response, closing } = await responseAfter((request, sent) => [logIn(request, 'bob'), respond(request, sent)], fail)
    expect([response.status, await response.text()]).toEqual([status, ''])
    await closing
  })

  it('still sends a response without a body after its destroy()', async () => {
    const respond: Act = (request, sent) => [logIn(request, 'bob'), sent.writeHead(303).end()]
    const { response, closing } = await responseAfter(respond, (_, sent) => sent.destroy())
    expect({ status: response.status, body: await response.text() }).toEqual({ status: 303, body: '' })
    await closing
  })

  const LONG = 'x'.repeat(16_000_000)
  const sendLong: Act = (request, response) => [logIn(request, 'bob'), response.send(LONG)]

  it("sends a body that exceeds the system's buffers, with its last byte", async () => {
    const now = vi.spyOn(performance, 'now')
    onTestFinished(() => now.mockRestore())
    // A long hold gives the bytes as long to leave, so the machine's speed does not matter.
    const { response } = await responseAfter(sendLong, ({ socket }) => [socket.destroy(), now.mockReturnValue(performance.now() + 60_000)])
    expect((await response.text()).length).toBe(LONG.length)
  })

  it('closes although the client does not read', async () => {
    const { response, closing } = await responseAfter(sendLong, ({ socket }) => socket.destroy())
    await closing
    await expect(response.text()).rejects.toThrow('terminated')
  })

  it('does not complete a response that was aborted', async () => {
    const { response } = await responseAfter(
      (request, sent) => [logIn(request, 'bob').save(), sent.write('half')],
      (request, sent) => [request.socket.destroy(), sent.end()],
    )
    await expect(response.text()).rejects.toThrow('terminated')
  })
})

/** Returns a `fetch` for one connection of HTTP/2. It too resolves at the headers. */
function http2Fetch(origin: string): Fetch {
  const connection = connect(origin)
  onTestFinished(() => connection.destroy())
  return async (url, { headers } = {}) => {
    const stream = connection.request({ ':path': new URL(url).pathname, ...headers })
    const [received] = (await once(stream, 'response')) as [IncomingHttpHeaders]
    return { headers: new Headers(received['set-cookie']?.map((value) => ['set-cookie', value])), text: () => text(stream) }
  }
}

async function fastifySite(
  store: TestStore,
  rolling: boolean,
  http2: boolean,
  act: (request: FastifyRequest, reply: FastifyReply) => unknown,
) {
  const app = fastify({ http2 } as object)
  const options = { secret, rolling, cookie: { secure: false }, saveUninitialized: false }
  await app.register(cookie).register(fastifySession, { ...options, store: new FastifySessionStore(store) })
  app.get('/login', (request) => logIn(request, 'ann').sessionId).get('/user', userOf)
  await app.get('/act', act).ready()
  await once(app.server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => {
    app.server.close()
    app.server.closeAllConnections?.()
  })
  const url = `http://127.0.0.1:${(app.server.address() as AddressInfo).port}`
  return { url, send: http2 ? http2Fetch(url) : fetch }
}

describe.each([
  { rolling: true, http2: false },
  { rolling: false, http2: false },
  { rolling: true, http2: true },
  { rolling: false, http2: true },
])('Fastify with rolling: $rolling, http2: $http2', ({ rolling, http2 }) => {
  it.each<[string, (request: FastifyRequest) => unknown, string]>([
    ['a change', (request) => logIn(request, 'bob'), 'bob'],
    ['save()', (request) => logIn(request, 'bob').save(), 'bob'],
    ['destroy()', (request) => request.session.destroy(), 'nobody'],
    ['destroy(callback)', (request) => request.session.destroy(ignore), 'nobody'],
    ['regenerate()', (request) => request.session.regenerate(), 'nobody'],
  ])('a redirect waits for %s', async (_, act, user) => {
    const store = await openStore()
    const { url, send } = await fastifySite(store, rolling, http2, (request, reply) => {
      act(request)
      return reply.redirect('/user')
    })
    expect(await userAfterAction(store, url, send)).toBe(user)
  })
})

it.each([false, true])("a Fastify logout holds no other user's response, with http2: %s", async (http2) => {
  const store = await openStore()
  const [began, loggingOut] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
  const bystander = await listen(
    createServer((_, response) => {
      began.resolve()
      void loggingOut.promise.then(() => response.end('page'))
    }),
  )
  const { url, send } = await fastifySite(store, false, http2, (request) => {
    void request.session.destroy()
    loggingOut.resolve()
    return 'bye'
  })
  const first = cookieOf(await send(`${url}/login`)) ?? ''
  const { release } = delayWrites(store)
  onTestFinished(release)
  const page = fetch(bystander, { headers: { cookie: 'theme=dark' } })
  await began.promise
  const received = vi.fn()
  const logout = send(`${url}/act`, { headers: { cookie: first } }).then(received)
  expect(await (await page).text()).toBe('page')
  expect(received).not.toHaveBeenCalled()
  release()
  await logout
})

it.each<[string, (reply: FastifyReply) => unknown, string]>([
  ['no body', (reply) => reply.code(204).send(), ''],
  ['a text', (reply) => reply.send('bye'), 'bye'],
  ['a long stream', (reply) => reply.send(Readable.from(Array(100).fill('x'.repeat(1000)))), 'x'.repeat(100_000)],
])('a held response of HTTP/2 with %s arrives whole', async (_, respond, body) => {
  const store = await openStore()
  const { url, send } = await fastifySite(store, false, true, (request, reply) => {
    void request.session.destroy()
    return respond(reply.header('set-cookie', 'left=yes'))
  })
  const first = cookieOf(await send(`${url}/login`)) ?? ''
  const { started, release } = delayWrites(store)
  const received = vi.fn(async (response: Awaited<ReturnType<Fetch>>) => [cookieOf(response), await response.text()])
  const acting = send(`${url}/act`, { headers: { cookie: first } }).then(received)
  await started
  for (let other = 0; other < 3; other++) await (await send(`${url}/user`)).text()
  expect(received).not.toHaveBeenCalled()
  release()
  expect(await acting).toEqual(['left=yes', body])
})

it.each<[string, (response: Http2ServerResponse) => unknown]>([
  ['its stream is destroyed', (response) => response.destroy()],
  ['its stream is closed', ({ stream }) => stream.close()],
  ['its connection is destroyed', ({ stream }) => stream.session?.destroy()],
])('a held response of HTTP/2 arrives although %s', async (_, end) => {
  const store = await openStore()
  const { release } = delayWrites(store)
  const { url, send } = await fastifySite(store, false, true, async (request, reply) => {
    void request.session.destroy()
    void reply.send('bye')
    await nextIteration()
    end(reply.raw as unknown as Http2ServerResponse)
    release()
    return reply
  })
  expect(await (await send(`${url}/act`, { headers: { cookie: 'a=b' } })).text()).toBe('bye')
})
