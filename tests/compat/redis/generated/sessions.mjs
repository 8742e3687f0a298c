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
import { iterations, listen, send, StoreCalls } from './http.mjs'
import { MINUTE_MS } from './session-plans.mjs'

const secret = 's'.repeat(32)
const FILE = `${import.meta.dirname}/differences.mjs`
/** This close to an expiry, DIFFERENCES.slack would decide. So no pause ends there. */
const UNDECIDED_MS = 2 * MINUTE_MS
const SLOW_MS = 1.25 * MINUTE_MS
/** DIFFERENCES.lateRenewal. */
const RENEWAL_MS = 1000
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
  count: ({ session }) => (session.count = (session.count ?? 0) + 1),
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
  slow: (_request, _, site) => site.pause({ ms: SLOW_MS }),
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
  noContent: (response) => void response.status(204).send(),
  onlyHeaders: (response) => {
if (response.raw) response.status(303).send();
else response.writeHead(303).end();
},
  errorAfterNoContent: (response, _, site) => failAfter(ENDINGS.noContent, response, site),
  errorAfterOnlyHeaders: (response, _, site) => failAfter(ENDINGS.onlyHeaders, response, site),
  abandonedStream: (response, _, site) => abandon(response, site, (raw) => raw.writeHead(200).write(': hi\n\n')),
  abandonedPoll: (response, _, site) => abandon(response, site, () => undefined),
}

async function failAfter(respond, response, site) {
  respond(response)
  await response
  await site.otherWork()
  throw new Error('late')
}

/** The application never ends the response, and a proxy cuts it after a while. */
async function abandon(response, site, begin) {
  const raw = response.hijack?.().raw ?? response
  begin(raw)
  await site.pause({ ms: SLOW_MS })
  raw.socket.destroySoon()
}

class SessionSite {
  /** A session object that outlives its request, as that of a WebSocket does. */
  kept = null
  #side
  #calls = new StoreCalls()
  #servers = []
  #store
  #isFastify = false
  #ids = []
  #cookie = ''
  #handlers = []
  #pausesMs
  #pauses = 0

  constructor(side, pausesMs) {
    this.#side = side
    this.#pausesMs = pausesMs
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
    this.#isFastify = library !== 'Express'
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
          await ENDINGS[ending](response, leaving, this)
        } finally {
          resolve(closed)
        }
      })
    })
    const response = await send(this.#servers[instance], '/', { headers: { cookie: this.#cookie }, signal: leaving.signal })
    await handled
    await this.#calls.ended()
    await this.#side.pass(RENEWAL_MS)
    const cookie = response?.headers['set-cookie']?.at(-1)
    this.#cookie = cookie?.split(';')[0] ?? this.#cookie
    // An error page has a stack trace. After a late error, Redis sends the last byte only if it wins a race.
    const body = ending.startsWith('error') ? undefined : response?.body
    return { results, status: response?.status, location: response?.headers.location, setCookie: cookie, body }
  }

  /** Takes longer than a write to Valkey, and less long than one to Balsa. connect-redis loses a response too if it is slower. */
  otherWork() {
    return this.#side.isQuick ? this.#calls.ended() : iterations(1)
  }

  async pause({ ms }) {
    await this.#pass(() => ms)
  }

  /** After this, a slow request outlasts the newest session. */
  async pauseNearExpiry() {
    await this.#pass((leftMs) => Math.max(0, (leftMs.at(-1) ?? 0) - UNDECIDED_MS - SLOW_MS / 2))
  }

  /** Passes the time that `lengthOf` returns for the ms that the sessions have left, or more if that ends too close to an expiry. */
  async #pass(lengthOf) {
    const leftMs = Object.values(await this.stored()).map((each) => Math.ceil(each.leftMs / 1000) * 1000)
    let ms = Math.ceil(lengthOf(leftMs) / 1000) * 1000
    while (leftMs.some((each) => Math.abs(each - ms) < UNDECIDED_MS)) ms += UNDECIDED_MS
    await this.#side.pass((this.#pausesMs[this.#pauses++] ??= ms))
  }

  async useKept({ actions }) {
    const results = await this.#act({ session: this.kept }, actions)
    await this.#side.pass(RENEWAL_MS)
    return results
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
      return session ? [[id, { session, leftMs: await this.#side.sessionLeftMs(id, this.#isFastify && Boolean(session.cookie.originalMaxAge)) }]] : []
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

export async function runSessions(plan, side, load, pausesMs) {
  const [site, records] = [new SessionSite(side, pausesMs), []]
  try {
    for (let instance = 0; instance < 2; instance++) await site.addInstance(plan, load)
    for (const step of plan.steps)
      records.push({ response: await site[step.type](step), stored: await site.stored(), refusals: side.refusals?.splice(0).length })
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
  const slackMs = plan.storeOptions.exactExpiry ? 0 : 1000
  const tolerances = { expires: slackMs, maxAge: slackMs, leftMs: slackMs + realMs }
  for (const step of plan.steps.keys()) {
    // DIFFERENCES.failedSave. connect-redis' response has left by the time that its save fails.
    const isReplaced = theirs[step].refusals > 0 && ours[step].response?.status === 503
    const compared = ({ response, stored }) => ({ response: isReplaced ? response.results : response, stored })
    const [difference] = differencesOf(compared(ours[step]), compared(theirs[step]), tolerances)
    if (difference !== undefined) return { step, ...difference }
  }
  return null
}
