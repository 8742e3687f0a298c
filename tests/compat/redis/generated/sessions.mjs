/** Runs a plan of session-plans.mjs on two instances. After each step it records the response, and what the store returns. */
import { once } from 'node:events'
import { createReadStream, statSync } from 'node:fs'
import { Readable } from 'node:stream'
import { isDeepStrictEqual, promisify } from 'node:util'
import fastifyCookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
import express from 'express'
import expressSession from 'express-session'
import fastify from 'fastify'
import { listen, send, StoreCalls } from './http.mjs'
import { MINUTE_MS } from './session-plans.mjs'
import { iterations } from './sides.mjs'

const secret = 's'.repeat(32)
const FILE = `${import.meta.dirname}/differences.mjs`
const STORE_METHODS = ['get', 'set', 'touch', 'destroy', 'compareAndSet']

/** In Fastify it uses the promise, because `reload` with a callback corrupts a session of the plugin's version 11.1. */
function call(session, method) {
  const calling = 'sessionId' in session ? session[method]() : promisify(session[method]).call(session)
  return calling.then(() => 'done').catch(() => 'failed')
}

/** What an action returns is compared. */
const ACTIONS = {
  read: ({ session }) => ({ language: session.language, maxAge: session.cookie.maxAge }),
  change: ({ session }, value) => (session.language = value),
  maxAge: ({ session }, value) => (session.cookie.maxAge = value),
  touch: ({ session }) => void session.touch(),
  save: ({ session }) => call(session, 'save'),
  reload: ({ session }) => call(session, 'reload'),
  regenerate: ({ session }) => call(session, 'regenerate'),
  destroy: ({ session }) => call(session, 'destroy'),
  saveUnawaited: ({ session }) => void session.save(),
  destroyUnawaited: ({ session }) => void session.destroy(),
  unset: (request) => (request.session = null),
  keep: ({ session }, _, site) => void (site.kept = session),
  slow: (_request, _, site) => site.pause({ ms: 1.25 * MINUTE_MS }),
  overlap: (_, actions, site) => site.request({ instance: 1, actions, ending: 'send' }),
}

/** Each takes a response of Express, or a reply of Fastify, which has `raw`. */
const ENDINGS = {
  send: (response) => void response.send('page'),
  redirect: (response) => void response.redirect('/next'),
  stream(response) {
    const chunks = Readable.from(['one', 'two'])
    if (response.raw) response.send(chunks)
    else chunks.pipe(response)
  },
  file(response) {
    if (response.raw) response.header('content-length', statSync(FILE).size).send(createReadStream(FILE))
    else response.sendFile(FILE, { dotfiles: 'allow' })
  },
  errorBefore: () => Promise.reject(new Error('early')),
  async errorAfter(response) {
    // A reply resolves when it has been sent. A response of Express is no promise, so its session's write is still pending.
    await response.redirect('/next')
    await iterations(1)
    throw new Error('late')
  },
  async clientLeaves(response, leaving) {
    leaving.abort()
    await once(response.raw ?? response, 'close')
    response.send('page')
  },
}

class SessionSite {
  /** A session object that outlives its request, as that of a WebSocket does. */
  kept = null
  #side
  #calls = new StoreCalls()
  #servers = []
  #store
  #ids = []
  #cookie = ''
  #handlers = []

  constructor(side) {
    this.#side = side
  }

  async addInstance({ library, options: drawn, storeOptions }, load) {
    const newId = () => this.#ids[this.#ids.push(`id${this.#ids.length}`) - 1]
    const handle = (request, response) => this.#handlers.pop()(request, response)
    const store = this.#side[library === 'Express' ? 'expressSessions' : 'fastifySessions'](storeOptions)
    const options = { ...structuredClone(drawn), secret, store: this.#calls.watch(store, STORE_METHODS) }
    const app = library === 'Express' ? express().set('env', 'test') : fastify().register(fastifyCookie)
    if (library === 'Express') app.use(expressSession({ ...options, genid: newId }))
    else await app.register(library === 'Fastify' ? fastifySession : load('@fastify/session'), { ...options, idGenerator: newId })
    app.get('/', (request, response) => handle(request, response).then(() => response))
    this.#store = store
    this.#servers.push(await listen(app))
  }

  async request({ instance, actions, ending }) {
    const leaving = new AbortController()
    let results
    const handled = new Promise((resolve) => {
      this.#handlers.push(async (request, response) => {
        const closed = once(response.raw ?? response, 'close')
        try {
          results = await this.#act(request, actions)
          await ENDINGS[ending](response, leaving)
        } finally {
          resolve(closed)
        }
      })
    })
    const response = await send(this.#servers[instance], '/', { headers: { cookie: this.#cookie }, signal: leaving.signal })
    await handled
    await this.#calls.ended()
    const cookie = response?.headers['set-cookie']?.at(-1)
    this.#cookie = cookie?.split(';')[0] ?? this.#cookie
    // An error page has a stack trace. After a late error, Redis sends the last byte only if it wins a race.
    const body = ending.startsWith('error') ? undefined : response?.body
    return { results, status: response?.status, location: response?.headers.location, setCookie: cookie, body }
  }

  async pause({ ms }) {
    await this.#side.pass(ms)
  }

  useKept({ actions }) {
    return this.#act({ session: this.kept }, actions)
  }

  /** Changes every session, as an administrator's script does. */
  async storeCopy() {
    for (const [id, { session }] of Object.entries(await this.stored())) await this.#store.set(id, { ...session, role: 'editor' })
  }

  async stored() {
    const entries = this.#ids.map(async (id) => {
      const session = await this.#store.get(id)
      // DIFFERENCES.originalExpires.
      delete session?.cookie.originalExpires
      return session ? [[id, { session, leftMs: await this.#side.sessionLeftMs(id) }]] : []
    })
    return Object.fromEntries((await Promise.all(entries)).flat())
  }

  close() {
    for (const server of this.#servers) server.close().closeAllConnections()
  }

  async #act(request, actions) {
    const results = []
    for (const { name, value } of actions) if (request.session) results.push(await ACTIONS[name](request, value, this))
    return results
  }
}

export async function runSessions(plan, side, load) {
  const [site, records] = [new SessionSite(side), []]
  try {
    for (let instance = 0; instance < 2; instance++) await site.addInstance(plan, load)
    for (const step of plan.steps) records.push({ response: await site[step.type](step), stored: await site.stored() })
    return records
  } finally {
    site.close()
  }
}

/** Yields each path at which two records differ by more than the ms that `tolerances` has for its last name. */
function* differencesOf(ours, theirs, tolerances, path = []) {
  if (ours instanceof Object && theirs instanceof Object) {
    for (const name of Object.keys({ ...ours, ...theirs })) yield* differencesOf(ours[name], theirs[name], tolerances, [...path, name])
    return
  }
  const isClose = Math.abs(new Date(ours ?? Number.NaN) - new Date(theirs ?? Number.NaN)) <= tolerances[path.at(-1)]
  if (!isClose && !isDeepStrictEqual(ours, theirs)) yield { what: path.join('.'), ours, theirs }
}

/** Returns the first difference that is not allowed, or null. `realMs` is the time that has really passed in Valkey. */
export function compareSessions(plan, ours, theirs, realMs) {
  // DIFFERENCES.slack and DIFFERENCES.storedDate.
  const slackMs = plan.storeOptions.exactExpiry ? 0 : MINUTE_MS
  const tolerances = { expires: slackMs, maxAge: slackMs, leftMs: slackMs + realMs }
  for (const step of plan.steps.keys()) {
    const [difference] = differencesOf(ours[step], theirs[step], tolerances)
    if (difference !== undefined) return { step, ...difference }
  }
  return null
}
