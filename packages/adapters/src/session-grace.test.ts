/** A Fastify session whose date has passed, while its key stays for slow requests. */
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { Callback } from './adapter-store.js'
import { FastifySessionStore } from './fastify-session.js'
import { call, MINUTE_MS, siteOf, type TestSession } from './sessions.test-support.js'

const touch = (session: TestSession) => (session as unknown as { touch(): void }).touch()

describe.each(['compareAndSet', 'set'])('a Fastify session object that is touched, and saved with %s', (method) => {
  /** Keeps a session, as a WebSocket's handler does: that of the login, or of a request 40 seconds later. */
  async function kept(from: 'login' | 'read', rolling = true) {
    const site = await siteOf({ library: 'Fastify', cookie: { maxAge: MINUTE_MS }, rolling })
    // Before 11.2, the plugin calls only `set`.
    const asSet = function (this: FastifySessionStore, id: string, _: string, session: object, done?: Callback) {
      return this.set(id, session, done)
    }
    const spy = method === 'set' ? vi.spyOn(FastifySessionStore.prototype, 'compareAndSet').mockImplementation(asSet) : null
    onTestFinished(() => spy?.mockRestore())
    let session!: TestSession
    await site.visit((found) => (session = Object.assign(found, { user: 'ann' })))
    if (from === 'read') await site.wait(40_000).then(() => site.visit((found) => (session = found)))
    const saveAfter = async (waitMs: number, change: object = {}) => {
      await site.wait(waitMs)
      touch(Object.assign(session, change))
      return ((await call(session, 'save')) as { code: string } | undefined)?.code
    }
    return { site, saveAfter }
  }
  const [renewalError, changeError] = method === 'set' ? [undefined, 'KEY_NOT_FOUND'] : ['ENOENT', 'ENOENT']

  it.each(['login', 'read'] as const)('does not renew a session that has expired one maxAge after its %s', async (from) => {
    const { site, saveAfter } = await kept(from)
    const [first, second] = [await saveAfter(70_000), await saveAfter(1000)]
    expect({ first, second, next: await site.visit() }).toEqual({ first: renewalError, second: renewalError, next: 'nobody' })
  })

  it.each(['login', 'read'] as const)('does not change a session that has expired one maxAge after its %s', async (from) => {
    const { site, saveAfter } = await kept(from)
    const [first, second] = [await saveAfter(70_000, { user: 'bob' }), await saveAfter(1000)]
    expect({ first, second, next: await site.visit() }).toEqual({ first: changeError, second: changeError, next: 'nobody' })
  })

  it('keeps the session for as long as its saves come in time', async () => {
    const { site, saveAfter } = await kept('read')
    const errors = [await saveAfter(50_000), await saveAfter(50_000), await saveAfter(50_000, { user: 'bob' }), await saveAfter(50_000)]
    expect({ errors: errors.filter(Boolean), next: await site.visit() }).toEqual({ errors: [], next: 'bob' })
  })

  it('saves a session whose date has passed within one maxAge of its read', async () => {
    const { site, saveAfter } = await kept('read', false)
    expect({ error: await saveAfter(40_000, { user: 'bob' }), next: await site.visit() }).toEqual({ error: undefined, next: 'bob' })
  })
})

describe('a Fastify session behind a wrapper that saves deep copies', () => {
  async function copyingSite() {
    const site = await siteOf({ library: 'Fastify', cookie: { maxAge: MINUTE_MS }, rolling: false })
    const compareAndSet = Reflect.get(FastifySessionStore.prototype, 'compareAndSet')
    const saveCopy = function (this: FastifySessionStore, id: string, generation: string, saved: object, done?: Callback) {
      return compareAndSet.call(this, id, generation, JSON.parse(JSON.stringify(saved)) as object, done)
    }
    const spy = vi.spyOn(FastifySessionStore.prototype, 'compareAndSet').mockImplementation(saveCopy)
    onTestFinished(() => spy.mockRestore())
    await site.logIn()
    return site
  }

  /** The stored date has 20 seconds left when a request reads the session. Its object is saved 30 seconds later. */
  async function savedLate(beforeSave: (session: TestSession) => void) {
    const site = await copyingSite()
    let session!: TestSession
    await site.wait(40_000)
    await site.visit((found) => (session = found))
    await site.wait(30_000)
    beforeSave(Object.assign(session, { user: 'bob' }))
    const error = ((await call(session, 'save')) as { code: string } | undefined)?.code
    return { error, next: await site.visit() }
  }

  it('stays expired if it is touched after its end', async () => {
    expect(await savedLate(touch)).toEqual({ error: 'ENOENT', next: 'nobody' })
  })

  it('is saved by a slow request that began in time', async () => {
    expect(await savedLate(() => undefined)).toEqual({ error: undefined, next: 'bob' })
  })

  it.each(['destroy', 'regenerate'] as const)('is saved before a %s that does not wait for the save', async (method) => {
    const site = await copyingSite()
    let errors: unknown[] = []
    await site.visit(async (session) => (errors = await Promise.all([call(session, 'save'), call(session, method)])))
    expect(errors.filter(Boolean)).toEqual([])
  })

  it('shows its change to a read that does not wait for the save', async () => {
    const site = await copyingSite()
    let reloaded: string | undefined
    await site.visit(async (session, request) => {
      session.user = 'bob'
      await Promise.all([call(session, 'save'), (session as unknown as { reload(): Promise<void> }).reload()])
      reloaded = request.session.user
    })
    expect(reloaded).toBe('bob')
  })
})
