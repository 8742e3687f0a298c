/** Applications on the adapters of any release. `load` returns one of that release's entry points, such as `express-session`. */
import { createRequire } from 'node:module'
import fastifyCookie from '@fastify/cookie'
import fastifyRateLimit from '@fastify/rate-limit'
import fastifySession from '@fastify/session'
import express from 'express'
import { rateLimit } from 'express-rate-limit'
import expressSession from 'express-session'
import fastify from 'fastify'
import { listen, send } from '../compat/redis/generated/http.mjs'
import { LASTING_MS } from './fixture-programs.mjs'

const OPTIONS = { secret: 's'.repeat(32), cookie: { secure: false, maxAge: LASTING_MS }, rolling: true, saveUninitialized: false }

export const currentAdapters = (name) => createRequire(import.meta.url)(`balsa/${name}`)
export const adaptersOf = (build) => (name) => createRequire(build.index)(`./${name}.cjs`)

function handle({ session, params: { action } }, response) {
  if (action === 'add') session.cart = (session.cart ?? 0) + 1
  const respond = () => void response.send(String(session.cart ?? 0))
  if (action === 'save' || action === 'destroy') session[action](respond)
  else respond()
}

/** Each responds to `/add`, `/read`, `/save` and `/destroy` with the size of the session's cart. */
export const SESSION_APPLICATIONS = {
  Express: (load, store, options) =>
    express()
      .use(expressSession({ ...OPTIONS, resave: true, store: new (load('express-session').ExpressSessionStore)(store, options) }))
      .get('/:action', handle),
  Fastify: (load, store, options) =>
    fastify()
      .register(fastifyCookie)
      .register(fastifySession, { ...OPTIONS, store: new (load('fastify-session').FastifySessionStore)(store, options) })
      .get('/:action', handle),
}

/** Each admits ten requests. */
export const LIMITED_APPLICATIONS = {
  Express(load, store) {
    const limits = new (load('express-rate-limit').ExpressRateLimitStore)(store, { prefix: 'express-limit/' })
    return express().use(rateLimit({ limit: 10, windowMs: LASTING_MS, store: limits }), (_, response) => response.end())
  },
  Fastify(load, store) {
    const limits = load('fastify-rate-limit').fastifyRateLimitStore(store)
    return fastify()
      .register(fastifyRateLimit, { max: 10, timeWindow: LASTING_MS, store: limits })
      .register(async (routes) => routes.get('/', () => ''))
  },
}

/** Serves one request, and returns the response. */
export async function requestOnce(application, path, cookie = '') {
  const server = await listen(application)
  try {
    return await send(server, path, { headers: { cookie } })
  } finally {
    await server.close()
  }
}
