/** What the client receives when the store refuses a session's write. */
import { createServer } from 'node:http'
import { setImmediate as nextIteration } from 'node:timers/promises'
import cookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
import { BalsaError } from '@balsa/raft'
import express, { type Request, type Response } from 'express'
import session from 'express-session'
import fastify from 'fastify'
import { expect, it } from 'vitest'
import type { TestStore } from '../../node/src/test-store/test-store.js'
import { listen, openStore } from './adapters.test-support.js'
import { ExpressSessionStore } from './express-session.js'
import { FastifySessionStore } from './fastify-session.js'

type Act = (request: Request, response: Response) => unknown

const secret = 's'.repeat(32)
const change = <Session extends object>(request: { session: Session }): Session => Object.assign(request.session, { cart: Math.random() })

function refuseWrites(store: TestStore): void {
  const refuse = (): Promise<never> => nextIteration().then(() => Promise.reject(new BalsaError('NO_SPACE', 'the store is full')))
  Object.assign(store, { put: refuse, delete: refuse, transaction: refuse })
}

/** Logs in, and then posts to `act` while the store refuses writes. */
async function responseOf(act: Act, resave = false) {
  const store = await openStore()
  let posts = 0
  const sessions = session({ secret, resave, saveUninitialized: false, store: new ExpressSessionStore(store, { exactExpiry: true }) })
  const app = express().set('env', 'test').use(sessions)
  app.get('/', (request, response) => {
    change(request)
    response.end()
  })
  app.post('/', (request, response) => {
    posts++
    act(request, response)
  })
  const url = await listen(createServer(app))
  const login = await fetch(url)
  await login.text()
  refuseWrites(store)
  const headers = { cookie: login.headers.get('set-cookie')?.split(';')[0] ?? '' }
  const response = await fetch(url, { method: 'POST', headers, redirect: 'manual' })
  return { status: response.status, body: await response.text(), posts }
}

it.each<[string, Act]>([
  ['a change and a text', (request, response) => [change(request), response.send('saved')]],
  ['a change and a long text', (request, response) => [change(request), response.send('x'.repeat(1_000_000))]],
  ['a change and a redirect', (request, response) => [change(request), response.redirect('/')]],
  ['a change and no body', (request, response) => [change(request), response.sendStatus(204)]],
  ['a change and two chunks', (request, response) => [change(request), response.write('a'), response.end('b')]],
  ['a save that is not awaited', (request, response) => [change(request).save(), response.send('saved')]],
  ['such a save and an endless stream', (request, response) => [change(request).save(), response.flushHeaders()]],
  ['a logout that is not awaited', (request, response) => [request.session.destroy(() => undefined), response.send('bye')]],
])('Express responds with 503 after %s', async (_, act) => {
  expect(await responseOf(act)).toEqual({ status: 503, body: '', posts: 1 })
})

it('leaves the response to an application that awaits its save', async () => {
  const act: Act = (request, response) => change(request).save((error) => response.status(507).send(error.code))
  expect(await responseOf(act)).toMatchObject({ status: 507, body: 'NO_SPACE' })
})

it.each([false, true])('serves a page whose session only could not be renewed, with resave: %s', async (resave) => {
  expect(await responseOf((_, response) => response.send('page'), resave)).toMatchObject({ status: 200, body: 'page' })
})

it('completes a response that has begun to leave', async () => {
  const act: Act = (request, response) => response.write('a', () => [change(request), response.end('b')])
  expect(await responseOf(act)).toMatchObject({ status: 200, body: 'ab' })
})

it("Fastify's plugin reports the failure itself", async () => {
  const store = await openStore()
  const app = fastify().register(cookie)
  await app.register(fastifySession, { secret, cookie: { secure: false }, store: new FastifySessionStore(store) })
  await app.get('/', (request) => change(request).sessionId).ready()
  refuseWrites(store)
  expect((await fetch(await listen(app.server))).status).toBe(500)
})
