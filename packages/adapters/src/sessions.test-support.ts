/** A site with the real session libraries, and one user's browser. */
import { once } from 'node:events'
import { createServer, get as httpGet, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { text } from 'node:stream/consumers'
import { setImmediate as nextIteration } from 'node:timers/promises'
import cookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
import express from 'express'
import expressSession from 'express-session'
import fastify from 'fastify'
import { onTestFinished, vi } from 'vitest'
import { ExpressSessionStore, type ExpressSessionStoreOptions } from './express-session.js'
import { FastifySessionStore } from './fastify-session.js'
import { listen, openStore } from './adapters.test-support.js'

export const secret = 's'.repeat(32)
export const [MINUTE_MS, HOUR_MS, DAY_MS] = [60_000, 3_600_000, 86_400_000]

export interface TestSession {
  user?: string
  readonly cookie: { maxAge: number }
  save(done: () => void): unknown
  destroy(done: () => void): unknown
  regenerate(done: () => void): unknown
}

export type Action = (session: TestSession, request: { session: TestSession }) => unknown

export interface Setup {
  readonly library: 'Express' | 'Express with resave' | 'Fastify'
  readonly cookie?: { maxAge?: number; expires?: Date }
  readonly options?: ExpressSessionStoreOptions
  readonly rolling?: boolean
  /** Whether the application's store awaits something before it passes a save on. */
  readonly delaysSaves?: boolean
  /** Puts the application's own store in front of the Express adapter, and forwards these methods. */
  readonly forwards?: readonly string[]
}

function forwarding(adapter: ExpressSessionStore, names: readonly string[]): expressSession.Store {
  const methods = names.map((name) => [name, Reflect.get(adapter, name).bind(adapter)])
  return Object.assign(Reflect.construct(expressSession.Store, []), Object.fromEntries(methods))
}

export function delaySaves(adapter: object): void {
  for (const name of ['set', 'compareAndSet'].filter((method) => method in adapter)) {
    const save = Reflect.get(adapter, name).bind(adapter)
    Reflect.set(adapter, name, (...given: unknown[]) => nextIteration().then(() => save(...given)))
  }
}

export const call = (session: TestSession, method: 'save' | 'destroy' | 'regenerate'): Promise<void> =>
  new Promise((done) => void session[method](done))

/** One user's browser, and a site on a clock that moves only with `pass`. */
export async function siteOf({
  library,
  cookie: settings = { maxAge: HOUR_MS },
  options,
  rolling = true,
  delaysSaves = false,
  forwards,
}: Setup) {
  const store = await openStore()
  const [startMs, realNow] = [Date.now(), performance.now()]
  let [passedMs, sentCookie] = [0, '']
  const spies = [
    vi.spyOn(Date, 'now').mockImplementation(() => startMs + passedMs),
    vi.spyOn(performance, 'now').mockImplementation(() => Math.ceil(realNow) + passedMs),
  ]
  onTestFinished(() => spies.forEach((spy) => spy.mockRestore()))
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] })
  onTestFinished(() => void vi.useRealTimers())
  const actions: Action[] = []
  const handle = async (given: object): Promise<string> => {
    const received = given as { session: TestSession }
    const user = received.session.user ?? 'nobody'
    await actions.shift()?.(received.session, received)
    return user
  }
  const common = { secret, rolling, saveUninitialized: false, cookie: { ...settings, secure: false } }
  const adapter = library === 'Fastify' ? new FastifySessionStore(store, options) : new ExpressSessionStore(store, options)
  if (delaysSaves) delaySaves(adapter)
  let server: Server
  if (adapter instanceof FastifySessionStore) {
    const app = fastify().register(cookie)
    await app.register(fastifySession, { ...common, store: adapter })
    await app.get('/', handle).ready()
    server = app.server
  } else {
    const wrapped = forwards === undefined ? adapter : forwarding(adapter, forwards)
    const sessions = expressSession({ ...common, resave: library !== 'Express', store: wrapped })
    server = createServer(
      express()
        .set('env', 'test')
        .use(sessions, (given, response) => void handle(given).then((user) => response.end(user))),
    )
  }
  const url = await listen(server)
  const pass = async (ms: number): Promise<void> => {
    passedMs += ms
    await store.advance(ms)
  }
  /** Sends the postponed renewals, while the clocks stand still. */
  const sendRenewals = async (): Promise<void> => {
    vi.runOnlyPendingTimers()
    for (let round = 0; round < 6; round++) await Promise.all([store.range({ prefix: 'sessions/' }), nextIteration()])
  }
  /** Returns the user that the request found, or the status of a failure. */
  const request = async (action: Action = () => undefined): Promise<string> => {
    actions.push(action)
    const [response] = (await once(httpGet(url, { agent: false, headers: { cookie: sentCookie } }), 'response')) as [IncomingMessage]
    // A cleared cookie stays, as it would in another tab.
    sentCookie = /^[^=]+=[^;]+/.exec(response.headers['set-cookie']?.[0] ?? '')?.[0] ?? sentCookie
    return response.statusCode === 200 ? text(response) : String(response.resume().statusCode)
  }
  const visit = (action?: Action): Promise<string> => request(action).finally(sendRenewals)
  const lastIndex = async (): Promise<number> => Number(/^balsa_log_last_index\S* (\d+)/m.exec(await store.metrics())?.[1])
  return {
    store,
    request,
    sendRenewals,
    visit,
    pass,
    /** Makes a request whose response never ends, and whose connection is cut after `work`. Returns the user that it found. */
    async abandon(isStream: boolean, work: () => Promise<unknown>): Promise<string> {
      const sent = httpGet(url, { headers: { cookie: sentCookie } }).on('error', () => undefined)
      const [session, response] = await new Promise<[TestSession, ServerResponse]>((resolve) => {
        server.prependOnceListener('request', (_, raw) => actions.push((found) => new Promise(() => resolve([found, raw]))))
      })
      if (isStream) response.writeHead(200).write(': hi\n\n')
      await work()
      sent.destroy()
      await once(response, 'close')
      return session.user ?? 'nobody'
    },
    logIn: (user = 'ann') => visit((session) => (session.user = user)),
    /** Like `pass`, and sends the postponed renewals first. */
    wait: (ms: number): Promise<void> => sendRenewals().then(() => pass(ms)),
    async entriesOf(work: () => Promise<unknown>): Promise<number> {
      // After a pause, the first read of an expiring key may log the time.
      await store.range({ prefix: 'sessions/' })
      const before = await lastIndex()
      await work()
      return (await lastIndex()) - before
    },
    /** The session's time left, without the time for which Fastify's key outlasts it. */
    async leftMs(): Promise<number> {
      const [entry] = (await store.range({ prefix: 'sessions/' })).entries
      if (entry === undefined) return 0
      const { originalMaxAge } = entry.json<{ cookie: { originalMaxAge: number | null } }>().cookie
      const graceMs = library === 'Fastify' && !options?.fixedLifetime ? Math.min(10 * MINUTE_MS, originalMaxAge ?? 0) : 0
      return ((await store.getWithTtl(entry.key))?.remainingMs ?? 0) - graceMs
    },
  }
}
