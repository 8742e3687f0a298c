/** Each test keeps a session's write from reaching the store, and looks at what the client has received by then. */
import { createServer } from 'node:http'
import cookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
import express, { type Request, type Response } from 'express'
import session from 'express-session'
import fastify, { type FastifyRequest } from 'fastify'
import { describe, expect, it, vi } from 'vitest'
import { ExpressSessionStore } from '../express-session.js'
import { FastifySessionStore } from '../fastify-session.js'
import type { TestStore } from '../test-store/test-store.js'
import { listen, openStore } from './adapters.test-support.js'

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
async function userAfterAction(store: TestStore, url: string): Promise<string> {
  const first = cookieOf(await fetch(`${url}/login`)) ?? ''
  const { started, release } = delayWrites(store)
  const received = vi.fn(cookieOf)
  const acting = fetch(`${url}/act`, { headers: { cookie: first }, redirect: 'manual' }).then(received)
  await started
  for (let other = 0; other < 3; other++) expect(await (await fetch(`${url}/user`)).text()).toBe('nobody')
  expect(received).not.toHaveBeenCalled()
  release()
  return (await fetch(`${url}/user`, { headers: { cookie: (await acting) ?? first } })).text()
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

  it("a logout holds no other user's response", async () => {
    const store = await openStore()
    const url = await expressSite(store, (request, response) => [request.sessionStore.destroy('other'), response.send('sent')])
    const { release } = delayWrites(store)
    expect(await (await fetch(`${url}/act`)).text()).toBe('sent')
    release()
  })

  it('a failed write releases the response', async () => {
    const store = await openStore()
    const url = await expressSite(store, (request, response) => [request.session.destroy(ignore), response.send('sent')])
    await store.close()
    expect(await (await fetch(`${url}/act`)).text()).toBe('sent')
  })
})

describe.each([true, false])('Fastify with rolling: %s', (rolling) => {
  it.each<[string, (request: FastifyRequest) => unknown, string]>([
    ['a change', (request) => logIn(request, 'bob'), 'bob'],
    ['save()', (request) => logIn(request, 'bob').save(), 'bob'],
    ['destroy()', (request) => request.session.destroy(), 'nobody'],
    ['destroy(callback)', (request) => request.session.destroy(ignore), 'nobody'],
    ['regenerate()', (request) => request.session.regenerate(), 'nobody'],
  ])('a redirect waits for %s', async (_, act, user) => {
    const [store, app] = [await openStore(), fastify()]
    const options = { secret, rolling, cookie: { secure: false }, saveUninitialized: false }
    await app.register(cookie).register(fastifySession, { ...options, store: new FastifySessionStore(store) })
    app.get('/login', (request) => logIn(request, 'ann').sessionId).get('/user', userOf)
    app.get('/act', (request, reply) => {
      act(request)
      return reply.redirect('/user')
    })
    await app.ready()
    expect(await userAfterAction(store, await listen(app.server))).toBe(user)
  })
})
