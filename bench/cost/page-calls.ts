/** What the page of bench/web.ts asks of its store: a rate limit, a session and a cached read. Express and HTTP are left out. */
import type { Store } from 'balsa'
import type { Request } from 'express'
import type { SessionData } from 'express-session'
import type * as Limits from '../../packages/balsa/src/express-rate-limit.ts'
import type * as Sessions from '../../packages/balsa/src/express-session.ts'
import { type Call, itemFor, repeat, requireFrom, scattered, type Setting, VALUE } from './deployment.ts'
import type { Load } from './loads.ts'

const HOUR_MS = 3_600_000
const USERS_PER_PRODUCT = 4
/** One page in this many changes its session. The others renew it. */
const PAGES_PER_CHANGE = 10

function instanceOn(store: Store, from: string) {
  const { ExpressSessionStore }: typeof Sessions = requireFrom(from)('balsa/express-session')
  const { ExpressRateLimitStore }: typeof Limits = requireFrom(from)('balsa/express-rate-limit')
  const limits = new ExpressRateLimitStore(store, { prefix: 'requests/' })
  limits.init({ windowMs: HOUR_MS })
  return { limits, sessions: new ExpressSessionStore(store), cache: store.namespace('cache/').json() }
}

export async function page(stores: readonly Store[], { from, keys: users, callers }: Load & Setting): Promise<Call> {
  const instances = stores.map((store) => instanceOn(store, from))
  const first = itemFor(instances, 0)
  const products = Math.ceil(users / USERS_PER_PRODUCT)
  const idOf = (user: number) => `user-${callers}-${user}`
  // The sessions are half an hour old, so a user's first page renews one too.
  const cookie = { originalMaxAge: HOUR_MS, expires: new Date(Date.now() + HOUR_MS / 2), httpOnly: true, path: '/' }
  await repeat((at) => first.sessions.set(idOf(at), { cookie, profile: VALUE } as SessionData), users, users)
  await repeat((at) => first.cache.put(String(at), { description: VALUE.repeat(4) }, { ttlMs: HOUR_MS }), products, products)

  return async (number) => {
    const { limits, sessions, cache } = itemFor(instances, number)
    const id = idOf(scattered(number, users))
    await limits.increment(id)
    const stored = await sessions.get(id)
    if (!stored) throw new Error(`the session ${id} is missing`)
    // These are the steps of express-session's middleware.
    const session = sessions.createSession({ sessionID: id, sessionStore: sessions } as unknown as Request, stored)
    await cache.get(String(scattered(number, products)))
    session.touch()
    await (number % PAGES_PER_CHANGE === 0 ? sessions.set(id, Object.assign(session, { cart: [number] })) : sessions.touch(id, session))
  }
}
