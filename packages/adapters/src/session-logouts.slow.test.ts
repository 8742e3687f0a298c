/** What a logout records, and what a save reports, on the session stores' own methods. */
import { promisify } from 'node:util'
import type { KeyValue } from '@balsa/kv'
import { BalsaError } from '@balsa/raft'
import type { SessionData } from 'express-session'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { testStore } from '../../node/src/test-store/test-store.js'
import { openStore, recordWarnings } from './adapters.test-support.js'
import { ExpressSessionStore } from './express-session.js'
import { FastifySessionStore } from './fastify-session.js'
import { fakeTime } from './limiters.test-support.js'

const DAY_MS = 86_400_000
const ENDED = { code: 'KEY_NOT_FOUND' }

const sessionOf = (maxAge: number | null = null) =>
  ({ cookie: { originalMaxAge: maxAge, expires: maxAge === null ? null : new Date(Date.now() + maxAge) } }) as SessionData

describe.each([ExpressSessionStore, FastifySessionStore])('%#', (Class) => {
  async function stored(options = {}, session = sessionOf()) {
    const store = await openStore()
    const sessions = new Class(store, options) as ExpressSessionStore
    await sessions.set('id', session)
    return { store, sessions, read: (await sessions.get('id')) as SessionData }
  }

  it('fails a direct set of a destroyed id, whatever its object', async () => {
    const { sessions, read } = await stored()
    await sessions.destroy('id')
    for (const session of [read, { ...read }, sessionOf()]) await expect(sessions.set('id', session)).rejects.toMatchObject(ENDED)
    expect(await sessions.get('id')).toBeNull()
  })

  it('after a removal without a logout, fails the set of what was read, and stores anything else', async () => {
    const { store, sessions, read } = await stored()
    await store.delete('sessions/id')
    await expect(sessions.set('id', read)).rejects.toMatchObject(ENDED)
    await sessions.set('id', sessionOf())
    expect(await sessions.get('id')).toEqual(sessionOf())
  })

  it.each([
    { maxAge: 60_000, options: {}, days: 1 },
    { maxAge: 30 * DAY_MS, options: {}, days: 30 },
    { maxAge: null, options: { ttlMs: 7 * DAY_MS }, days: 7 },
  ])('keeps a tombstone for $days days, with a maxAge of $maxAge', async ({ maxAge, options, days }) => {
    const { store, sessions } = await stored(options, sessionOf(maxAge))
    await sessions.destroy('id')
    await store.advance(days * DAY_MS - 1000)
    await expect(sessions.set('id', sessionOf())).rejects.toMatchObject(ENDED)
    await store.advance(1000)
    expect((await store.range({ prefix: '' })).count).toBe(0)
  })

  it('leaves no tombstone for an id that has no session', async () => {
    const store = await openStore()
    await new Class(store).destroy('visitor')
    expect((await store.range({ prefix: '' })).count).toBe(0)
  })

  it('does not shorten a tombstone in a second logout', async () => {
    const { store, sessions } = await stored({}, sessionOf(30 * DAY_MS))
    await sessions.destroy('id')
    await sessions.destroy('id')
    expect((await store.getWithTtl('~logouts/sessions/id'))?.remainingMs).toBe(30 * DAY_MS)
  })

  it('destroys a value that is no JSON', async () => {
    const { store, sessions } = await stored()
    await store.put('sessions/id', '{')
    await sessions.destroy('id')
    expect(await store.get('sessions/id')).toBeNull()
  })

  it.each([
    { code: 'NO_SPACE', warned: [] },
    { code: 'PERMISSION_DENIED', warned: [expect.stringContaining('~logouts/')] },
  ] as const)('logs out although the tombstone is refused with $code', async ({ code, warned }) => {
    const [{ store, sessions, read }, warnings] = [await stored(), recordWarnings()]
    vi.spyOn(store, 'transaction').mockRejectedValueOnce(new BalsaError(code, 'refused'))
    await sessions.destroy('id')
    expect({ session: await sessions.get('id'), warnings }).toEqual({ session: null, warnings: warned })
    await expect(sessions.set('id', read)).rejects.toMatchObject(ENDED)
  })

  it('reports a logout that fails in an outage', async () => {
    const { store, sessions } = await stored()
    vi.spyOn(store, 'transaction').mockRejectedValueOnce(new BalsaError('DEADLINE', 'no majority'))
    await expect(sessions.destroy('id')).rejects.toMatchObject({ code: 'DEADLINE' })
  })

  it.each(['', undefined])('refuses the id %j', async (id) => {
    const { sessions } = await stored()
    for (const call of [sessions.get(id as string), sessions.set(id as string, sessionOf()), sessions.destroy(id as string)])
      await expect(call).rejects.toMatchObject({ code: 'INVALID' })
  })
})

it.each(['sessions/', ''])('neither lists, counts nor clears a tombstone, with the prefix %j', async (prefix) => {
  const sessions = new ExpressSessionStore((await openStore()).namespace('app/'), { prefix })
  for (const id of ['ann', 'bob']) await sessions.set(id, sessionOf())
  await sessions.destroy('bob')
  const found = { ids: await sessions.ids(), length: await sessions.length(), all: await sessions.all() }
  expect(found).toEqual({ ids: ['ann'], length: 1, all: [{ ...sessionOf(), id: 'ann' }] })
  await sessions.clear()
  for (const id of ['ann', 'bob']) await expect(sessions.set(id, sessionOf())).rejects.toMatchObject(ENDED)
})

describe('clear', () => {
  async function stored(count: number) {
    const store = await openStore()
    const sessions = new ExpressSessionStore(store)
    await Promise.all(Array.from({ length: count }, (_, at) => sessions.set(`id${at}`, sessionOf())))
    return { store, sessions }
  }

  it.each([
    { count: 0, transactions: 0 },
    { count: 128, transactions: 2 },
    { count: 130, transactions: 3 },
  ])('records $count logouts in $transactions transactions', async ({ count, transactions }) => {
    const { store, sessions } = await stored(count)
    const transaction = vi.spyOn(store, 'transaction')
    await sessions.clear()
    expect(transaction).toHaveBeenCalledTimes(transactions)
    expect((await store.range({ prefix: '~logouts/' })).count).toBe(count)
  })

  it("gives each tombstone its own session's lifetime, and a day if the value is no JSON", async () => {
    const { store, sessions } = await stored(0)
    await Promise.all([sessions.set('long', sessionOf(30 * DAY_MS)), sessions.set('short', sessionOf(60_000))])
    await store.put('sessions/broken', '{')
    await sessions.clear()
    const daysOf = async (id: string) => ((await store.getWithTtl(`~logouts/sessions/${id}`))?.remainingMs ?? 0) / DAY_MS
    const days = { long: await daysOf('long'), short: await daysOf('short'), broken: await daysOf('broken') }
    expect(days).toEqual({ long: 30, short: 1, broken: 1 })
  })

  it.each([
    { code: 'NO_SPACE', warned: [] },
    { code: 'PERMISSION_DENIED', warned: [expect.stringContaining('~logouts/')] },
  ] as const)('deletes the sessions although the tombstones are refused with $code', async ({ code, warned }) => {
    const [{ store, sessions }, warnings] = [await stored(130), recordWarnings()]
    vi.spyOn(store, 'transaction').mockRejectedValue(new BalsaError(code, 'refused'))
    await sessions.clear()
    expect({ length: await sessions.length(), warnings }).toEqual({ length: 0, warnings: warned })
  })

  it('records the logouts although the history is compacted after its first delete', async () => {
    const { store, sessions } = await stored(1100)
    const deletes = await store.startWatch({ prefix: 'sessions/' }, { only: 'deletes' })
    const compacting = deletes.next().then(({ value }) => store.compact(value?.revision ?? 0).finally(() => deletes.close()))
    await Promise.all([sessions.clear(), compacting])
    const tombstones = (await store.range({ prefix: '~logouts/' }, { countOnly: true })).count
    expect({ sessions: await sessions.length(), tombstones }).toEqual({ sessions: 0, tombstones: 1100 })
  })

  it('lets a later call start before it has read any value', async () => {
    const { store, sessions } = await stored(1100)
    const parse = vi.spyOn(Object.getPrototypeOf(await store.get('sessions/id0')) as KeyValue, 'json')
    onTestFinished(() => parse.mockRestore())
    let parsedBeforeRead: number | undefined
    vi.spyOn(store, 'get').mockImplementationOnce(async () => ((parsedBeforeRead = parse.mock.calls.length), null))
    await Promise.all([sessions.clear(), sessions.get('id0')])
    expect({ parsedBeforeRead, parsed: parse.mock.calls.length }).toEqual({ parsedBeforeRead: 0, parsed: 1100 })
  })

  it("deletes a wrapper's copy that is saved before its tombstone", async () => {
    const { sessions } = await stored(1)
    await Promise.all([sessions.clear(), sessions.set('id0', sessionOf()).catch(() => undefined)])
    expect(await sessions.get('id0')).toBeNull()
  })
})

it('sends the postponed renewals when the store closes', async () => {
  const store = await testStore()
  const sessions = new ExpressSessionStore(store)
  const ids = Array.from({ length: 50 }, (_, at) => `id${at}`)
  await Promise.all(ids.map((id) => sessions.set(id, sessionOf())))
  await store.advance(60_000)
  const loaded = await Promise.all(ids.map((id) => promisify(sessions.load.bind(sessions))(id)))
  fakeTime()
  const transaction = vi.spyOn(store, 'transaction')
  await Promise.all(ids.map((id, at) => sessions.touch(id, loaded[at] as SessionData)))
  expect(transaction).not.toHaveBeenCalled()
  await store.close()
  expect(transaction.mock.settledResults).toMatchObject(ids.map(() => ({ value: { succeeded: true } })))
})
