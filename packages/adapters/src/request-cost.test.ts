/** Counts the log entries of an ordinary Express application on three instances. `npm run bench -- web` measures its speed. */
import { createServer } from 'node:http'
import express from 'express'
import { rateLimit } from 'express-rate-limit'
import session from 'express-session'
import { expect, it, onTestFinished, vi } from 'vitest'
import { ExpressRateLimitStore } from './express-rate-limit.js'
import { ExpressSessionStore } from './express-session.js'
import type { TestStore } from '../../node/src/test-store/test-store.js'
import { listen, openStore } from './adapters.test-support.js'
import { entriesDuring, times } from './limiters.test-support.js'

const REQUESTS = 90

async function instance(store: TestStore, blockSize: number, hasMirror: boolean): Promise<string> {
  const cache = store.namespace('cache/').json<string>()
  const products = hasMirror ? await cache.mirror({ prefix: '' }) : cache
  const app = express()
  app.use(rateLimit({ windowMs: 900_000, limit: 1000, store: new ExpressRateLimitStore(store, { blockSize, prefix: 'rate-limit/' }) }))
  const options = { secret: 's'.repeat(32), resave: false, saveUninitialized: false, cookie: { maxAge: 86_400_000 } }
  app.use(session({ ...options, store: new ExpressSessionStore(store) }))
  app.get('/', async (request, response) => {
    const data = request.session as { cart?: number }
    if (request.query['add']) data.cart = (data.cart ?? 0) + 1
    response.send(`${await products.get('tea')} ${data.cart}`)
  })
  return listen(createServer(app))
}

it.each([
  { setup: 'the defaults', most: 1.2, blockSize: 1, hasMirror: false },
  { setup: 'blocks and a mirror', most: 0.35, blockSize: 10, hasMirror: true },
])('a request costs at most $most log entries with $setup', async ({ most, blockSize, hasMirror }) => {
  // The requests count as those of one page, however slow the machine is. One that comes a second later renews the session.
  const [startMs, startNow] = [Date.now(), performance.now()]
  const clocks = [vi.spyOn(Date, 'now').mockReturnValue(startMs), vi.spyOn(performance, 'now').mockReturnValue(startNow)]
  onTestFinished(() => clocks.forEach((clock) => clock.mockRestore()))
  const store = await openStore()
  await store.json().put('cache/tea', 'Tea')
  const urls = await Promise.all(times(3, () => instance(store, blockSize, hasMirror)))
  const headers = { cookie: '' }
  // One request at a time, so that no hits share a write. Every tenth changes the session.
  const entries = await entriesDuring(store, async () => {
    for (let sent = 0; sent < REQUESTS; sent++) {
      const response = await fetch(`${urls[sent % urls.length]}/${sent % 10 === 0 ? '?add=1' : ''}`, { headers })
      headers.cookie = response.headers.get('set-cookie')?.split(';')[0] ?? headers.cookie
      expect(await response.text()).toBe(`Tea ${Math.floor(sent / 10) + 1}`)
    }
  })
  expect(entries / REQUESTS).toBeLessThanOrEqual(most)
})
