/** An Express session behind a wrapper that saves deep copies. A touch renews its key, but leaves the date in its JSON. */
import { BalsaError } from '@balsa/raft'
import type { SessionData } from 'express-session'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { Callback } from './adapter-store.js'
import { recordWarnings } from './adapters.test-support.js'
import { ExpressSessionStore } from './express-session.js'
import { call, MINUTE_MS, siteOf } from './sessions.test-support.js'

describe('a copy of an Express session that has been renewed beyond its stored date', () => {
  async function renewedSite() {
    const site = await siteOf({ library: 'Express', cookie: { maxAge: MINUTE_MS } })
    const set = Reflect.get(ExpressSessionStore.prototype, 'set')
    const saveCopy = function (this: ExpressSessionStore, id: string, saved: SessionData, done?: Callback) {
      return set.call(this, id, JSON.parse(JSON.stringify(saved)) as SessionData, done)
    }
    const spy = vi.spyOn(ExpressSessionStore.prototype, 'set').mockImplementation(saveCopy)
    onTestFinished(() => spy.mockRestore())
    await site.logIn()
    await site.wait(40_000)
    await site.visit()
    await site.wait(40_000)
    return site
  }

  it('is saved, and still expires', async () => {
    const site = await renewedSite()
    await site.visit((session) => call(Object.assign(session, { user: 'bob' }), 'save'))
    expect(await site.visit()).toBe('bob')
    await site.wait(2 * MINUTE_MS)
    expect(await site.visit()).toBe('nobody')
  })

  it.each([
    { code: 'NO_SPACE', failsWith: 'NO_SPACE', user: 'ann' },
    { code: 'PERMISSION_DENIED', failsWith: undefined, user: 'bob' },
  ] as const)('keeps its session after a refusal with $code, unless it has another date', async ({ code, failsWith, user }) => {
    const site = await renewedSite()
    recordWarnings()
    const sessions = new ExpressSessionStore(site.store)
    const [id = ''] = (await sessions.ids()) ?? []
    const read = (await sessions.get(id)) as SessionData
    const saveRefused = (session: object) => {
      vi.spyOn(site.store, 'transaction').mockRejectedValueOnce(new BalsaError(code, 'refused'))
      return sessions.set(id, session as SessionData).catch((error: BalsaError) => error.code)
    }
    expect(await saveRefused({ ...read, user: 'bob' })).toBe(failsWith)
    expect(await sessions.get(id)).toMatchObject({ user })
    expect(await saveRefused({ ...read, cookie: { ...read.cookie, expires: new Date(0) } })).toBeUndefined()
    expect(await sessions.get(id)).toBeNull()
  })

  it('ends its session if the application has given it another past date', async () => {
    const site = await renewedSite()
    const sessions = new ExpressSessionStore(site.store)
    const [id = ''] = (await sessions.ids()) ?? []
    const read = (await sessions.get(id)) as SessionData
    const ending = sessions.set(id, { ...read, cookie: { ...read.cookie, expires: new Date(0) } })
    expect(await sessions.get(id), 'a read that begins during the save').toBeNull()
    await ending
    expect(await site.visit()).toBe('nobody')
  })
})
