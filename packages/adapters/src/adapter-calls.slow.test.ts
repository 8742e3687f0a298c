/** The order of calls, the opening and the closing of the store, as seen through the adapters. */
import { rm } from 'node:fs/promises'
import { setImmediate } from 'node:timers/promises'
import type { Namespace } from '@balsa/kv'
import type { SessionData } from 'express-session'
import { Keyv } from 'keyv'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { ExpressRateLimitStore } from './express-rate-limit.js'
import { ExpressSessionStore } from './express-session.js'
import { KeyvBalsa } from './keyv.js'
import { temporaryDirectory } from '../../node/src/local-cluster.test-support.js'
import { openStore as openOnDisk } from '../../node/src/open-store.js'
import { AdapterCalls } from './adapter-calls.js'
import { openStore, recordWarnings } from './adapters.test-support.js'
import { fakeTime } from './limiters.test-support.js'

const data = { cookie: {} } as SessionData

async function all(items: AsyncIterable<unknown> | undefined): Promise<unknown[]> {
  const list = []
  for await (const item of items ?? []) list.push(item)
  return list
}

describe.each(['open', 'promised'])('calls that are not awaited, on a store that is %s', (state) => {
  const given = async () => ({ store: state === 'open' ? await openStore() : openStore() })

  it('keep their order in the session store', async () => {
    const sessions = new ExpressSessionStore((await given()).store)
    void sessions.set('a', data)
    void sessions.clear()
    void sessions.set('b', data)
    void sessions.set('c', data)
    void sessions.destroy('c')
    expect(await Promise.all([sessions.ids(), sessions.length(), sessions.get('b')])).toEqual([['b'], 1, data])
  })

  it('keep their order in the limiter', async () => {
    const limits = new ExpressRateLimitStore((await given()).store)
    limits.init({ windowMs: 600_000 })
    const hit = async () => (await limits.increment('ann')).totalHits
    const refund = () => limits.decrement('ann')
    const calls = [refund(), hit(), hit(), refund(), hit(), limits.resetAll(), hit(), limits.resetKey('ann'), hit(), hit()]
    expect((await Promise.all(calls)).filter(Boolean)).toEqual([1, 2, 2, 1, 1, 2])
  })

  it("keep their order in Keyv's adapter, from its first call", async () => {
    const adapter = Object.assign(new KeyvBalsa((await given()).store), { namespace: 'n' })
    void adapter.set('a', '1')
    void adapter.clear()
    void adapter.set('b', '2')
    void adapter.set('x:c', '3')
    void adapter.delete('x:c')
    const reads = [adapter.getMany(['a', 'b', 'x:c']), all(adapter.iterator())]
    expect(await Promise.all(reads)).toEqual([[undefined, '2', undefined], [['b', '2']]])
  })

  it('are seen by each read of Keyv', async () => {
    const keyv = new Keyv({ store: new KeyvBalsa((await given()).store), throwOnErrors: true })
    const reads = [() => keyv.get('a'), () => keyv.has('a'), () => keyv.getMany(['a', 'b']), () => all(keyv.iterator())]
    const results = []
    for (const read of reads) {
      void keyv.set('a', 1)
      results.push(await read())
      await keyv.clear()
    }
    expect(results).toEqual([1, true, [1, undefined], [['a', 1]]])
  })
})

it('finishes what the adapters have accepted before the store closes', async () => {
  const dataDir = await temporaryDirectory()
  onTestFinished(() => rm(dataDir, { recursive: true }))
  const opening = openOnDisk({ dataDir })
  const [limits, sessions] = [new ExpressRateLimitStore(opening), new ExpressSessionStore(opening)]
  const cache = Object.assign(new KeyvBalsa(opening), { namespace: 'n' })
  limits.init({ windowMs: 600_000 })
  const calls = [limits.increment('ann'), limits.decrement('ann'), sessions.set('id', data), sessions.clear(), cache.set('a', '1')]
  const opened = await opening
  await Promise.all([...calls, opened.close()])
  const store = await openOnDisk({ dataDir })
  onTestFinished(() => store.close())
  expect(await store.json().getMany(['rate-limit/ann', 'sessions/id', 'keyv/n/a'])).toEqual([0, undefined, 1])
})

it('warns once of failed calls that nobody awaits, and leaves no rejection unhandled', async () => {
  const warnings = recordWarnings()
  const opening = Promise.reject(new Error('no disk'))
  const [limits, sessions] = [new ExpressRateLimitStore(opening), new ExpressSessionStore(opening)]
  limits.init({ windowMs: 1000 })
  void limits.resetKey('ann')
  void limits.resetAll()
  void sessions.destroy('id')
  void sessions.set('id', data)
  void sessions.clear()
  await limits.decrement('ann')
  await expect(sessions.destroy('id')).rejects.toThrow('no disk')
  await setImmediate()
  expect(warnings).toEqual([expect.stringContaining('no disk'), expect.stringContaining('no disk')])
})

it("ends a request at the limiter's deadline while the store opens, and does not count it later", async () => {
  const store = await openStore()
  let open = (): void => undefined
  const limits = new ExpressRateLimitStore(new Promise((resolve) => (open = () => resolve(store))), { deadlineMs: 5 })
  await expect(limits.increment('ann')).rejects.toMatchObject({ code: 'DEADLINE' })
  open()
  await store.advance()
  expect(await store.get('rate-limit/ann')).toBe(null)
  expect(() => new ExpressRateLimitStore(store, { deadlineMs: 0 })).toThrow('deadlineMs')
})

it('fails the calls that waited for a failed preparation together, and then tries again', async () => {
  const store = await openStore()
  const limits = new ExpressRateLimitStore(store)
  limits.init({ windowMs: 600_000 })
  vi.spyOn(store, 'transaction').mockRejectedValueOnce(new Error('outage'))
  expect(await Promise.all(['ann', 'bob'].map((key) => limits.increment(key).catch(String)))).toEqual(['Error: outage', 'Error: outage'])
  expect(await limits.increment('ann')).toMatchObject({ totalHits: 1 })
})

it("ends calls that wait behind long work at the store's deadline, and gives the others the time that is left", async () => {
  fakeTime()
  const keys = { [Symbol.for('balsa.adapterLink')]: { deadlineMs: 5000, closeTasks: new Set() } } as unknown as Namespace
  const calls = new AdapterCalls((call) => call(keys))
  const long = calls.alone(() => new Promise((resolve) => setTimeout(resolve, 6000)))
  const work = vi.fn(async (_: Namespace, options?: object) => options)
  calls.prepare('once', work)
  const late = Promise.allSettled([calls.run(work), calls.alone(work)])
  await vi.advanceTimersByTimeAsync(2000)
  const inTime = calls.run(work)
  await vi.advanceTimersByTimeAsync(4000)
  expect(await late).toMatchObject([{ reason: { code: 'DEADLINE' } }, { reason: { code: 'DEADLINE' } }])
  expect([await long, await inTime, work.mock.calls.length]).toEqual([undefined, { deadlineMs: 1000 }, 1])
  const prepared = calls.prepare('once', () => Promise.resolve('again'))
  expect(await calls.run(async () => prepared())).toBe('again')
})
