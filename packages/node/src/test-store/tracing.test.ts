import { AsyncLocalStorage } from 'node:async_hooks'
import { tracingChannel } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { inspect } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { type TestStore, testStore } from './test-store.js'

interface Message {
  readonly operation: string
  readonly name?: string
  readonly outcome?: string
}

async function emptyStore(): Promise<TestStore> {
  const store = await testStore({ now: 0 })
  onTestFinished(() => store.close())
  return store
}

/** Records the ended calls of a channel, and a dump of every event. */
function listen(name: string) {
  const channel = tracingChannel<Message>(name)
  const ended: Message[] = []
  const dumps: string[] = []
  const dump = (message: Message): void => void dumps.push(inspect(message, { depth: null, showHidden: true }))
  const asyncEnd = (message: Message): void => void ended.push(message)
  const handlers = { start: dump, end: dump, error: dump, asyncStart: dump, asyncEnd }
  channel.subscribe(handlers)
  const outcomes = (): string[] => ended.map(({ operation, name: of, outcome }) => [operation, of, outcome].filter(Boolean).join(' '))
  return { outcomes, dumps, [Symbol.dispose]: () => channel.unsubscribe(handlers) }
}

it("publishes each of the application's calls once, and none of Balsa's own", async () => {
  using calls = listen('balsa:store')
  const store = await emptyStore()
  const shop = store.namespace('shop/')
  await shop.json().put('a', 1, { ttlMs: 3_600_000 })
  expect(await shop.json<number>().update('a', (count = 0) => count + 1)).toBe(2)
  await shop.touch('a', 3_600_000)
  await shop.getMany(['a', 'b'])
  await shop.getWithTtl('a')
  await shop.increment('hits', 1, { windowMs: 1000 })
  await shop.json().mirror()
  await store.json().mirror()
  await shop.lock('report')
  await (await shop.channel('news').subscribe()).close()
  await shop.channel('news').publish('hello')
  shop.queue('mail').work(() => undefined)
  await shop.queue('mail').add({})
  await store.advance(60_000)
  await shop.json().delete('a')
  await shop.json().delete({ prefix: '' })
  await store.close()
  const operations = 'put update touch getMany getWithTtl increment mirror mirror lock startWatch put queue.add delete delete'.split(' ')
  expect(calls.outcomes()).toEqual(operations.map((operation) => `${operation} ok`))
})

it('publishes no key, value or error message, and gives the caller its own result or error', async () => {
  using calls = listen('balsa:store')
  const store = await emptyStore()
  const thrown = new Error('no stock of SECRET')
  await store.put('SECRET', 'SECRET')
  expect((await store.get('SECRET'))?.text()).toBe('SECRET')
  await expect(store.increment('SECRET')).rejects.toMatchObject({ code: 'INVALID' })
  await expect(store.put('SECRET', '', { ifAbsent: true })).rejects.toMatchObject({ code: 'COMPARE_FAILED' })
  await expect(store.update('SECRET', () => Promise.reject(thrown))).rejects.toBe(thrown)
  await expect(store.json().update('SECRET', () => 1)).rejects.toThrow('"SECRET"')
  expect(calls.outcomes()).toEqual(['put ok', 'get ok', 'increment INVALID', 'put COMPARE_FAILED', 'update error', 'update INVALID'])
  expect(calls.dumps.join()).toContain('put failed: COMPARE_FAILED')
  expect(calls.dumps.join()).not.toMatch(/SECRET|Uint8Array/)
})

it('publishes the runs of jobs and schedules, also one whose handler never ends', async () => {
  using runs = listen('balsa:job')
  const store = await emptyStore()
  const queue = store.namespace('SECRET/').queue<string>('mail', { attempts: 1, timeoutMs: 1000 })
  const results: unknown[] = []
  const hanging = Promise.withResolvers<AbortSignal>()
  const handler = ({ data, signal }: { data: string; signal: AbortSignal }): unknown => {
    if (data === 'SECRET failure') throw new Error(data)
    if (data !== 'SECRET hang') return data
    hanging.resolve(signal)
    return Promise.withResolvers().promise
  }
  queue.work(handler, { onError: () => undefined, onComplete: (_, result) => results.push(result) })
  store.cron('report', '0 * * * *', () => undefined)
  await queue.add('SECRET', { once: 'SECRET' })
  await queue.add('SECRET failure')
  await store.advance(3_600_000)
  await queue.add('SECRET hang')
  await once(await hanging.promise, 'abort')
  await expect.poll(runs.outcomes).toEqual(['run mail ok', 'run mail error', 'run report ok', 'run mail DEADLINE'])
  expect(results).toEqual(['SECRET'])
  expect(runs.dumps.join()).not.toContain('SECRET')
})

it("runs an update's function and a job's handler in the context that a subscriber binds", async () => {
  const current = new AsyncLocalStorage<Message>()
  const channels = [tracingChannel<Message>('balsa:store'), tracingChannel<Message>('balsa:job')]
  using stack = new DisposableStack()
  for (const { start } of channels) {
    start.bindStore(current)
    stack.defer(() => start.unbindStore(current))
  }
  const store = await emptyStore()
  const seen: (string | undefined)[] = []
  const note = (): undefined => void seen.push(current.getStore()?.operation)
  await store.update('a', note)
  note()
  store.queue('mail').work(note)
  await store.queue('mail').add({})
  await store.advance()
  expect(seen).toEqual(['update', undefined, 'run'])
})
