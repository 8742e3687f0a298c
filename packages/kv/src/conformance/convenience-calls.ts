import type { Namespace, Store, WindowOptions } from '../api/store.js'
import { keyText, type WatchEvent } from '../api/store-types.js'
import { all, equal, refuses } from './store-assertions.js'

/** A conformance test for a {@link Store}. `run` needs an empty store, and rejects on failure. */
export interface DailyCallCase {
  readonly name: string
  run(store: Store): Promise<void>
}

const HOUR_MS = 3_600_000
const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at + 1)
const leaseOf = async (store: Store, key: string): Promise<bigint> => (await store.get(key))?.lease ?? 0n

/** Returns the number of leases, after waiting for background revocations to bring it down to `expected`. */
async function leasesLeft(store: Store, expected: number): Promise<number> {
  for (let round = 0; round < 100 && (await store.leases()).length > expected; round++) await store.put('wait', '')
  return (await store.leases()).length
}

const cases: Record<string, (store: Store) => Promise<void>> = {
  async 'put with ttlMs attaches a lease, and leaves no empty ones behind'(store) {
    const own = await store.grantLease(HOUR_MS)
    await store.put('k', '0', { lease: own.id })
    for (const value of 'abc') await store.put('k', value, { ttlMs: HOUR_MS })
    await refuses(store.put('k', 'd', { ttlMs: HOUR_MS, ifAbsent: true }), 'COMPARE_FAILED', 'a failed condition')
    const info = await store.leaseInfo(await leaseOf(store, 'k'), { keys: true })
    equal([info?.ttlMs, info?.keys, await store.get('k')], [HOUR_MS, ['k'], 'k=c'], 'the lease')
    equal(await leasesLeft(store, 2), 2, 'the lease of the key and that of the application')
    await refuses(store.put('k', 'v', { ttlMs: 0 }), 'INVALID', 'a TTL of 0')
    await refuses(store.put('k', 'v', { ttlMs: 1000, lease: own.id }), 'INVALID', 'a TTL and a lease')
  },
  async 'touch sets a new TTL and keeps the value'(store) {
    const view = store.namespace('a/')
    equal([await view.touch('k', HOUR_MS), await view.get('k')], [false, null], 'a missing key')
    await view.put('k', '1')
    for (const ttlMs of [HOUR_MS, HOUR_MS, 2 * HOUR_MS]) {
      equal([await view.json().touch('k', ttlMs), await view.get('k')], [true, 'k=1'], 'the value')
      equal((await store.leaseInfo(await leaseOf(store, 'a/k')))?.ttlMs, ttlMs, 'the TTL')
    }
    const held = await store.lock('lock')
    await held.release()
    await refuses(view.touch('k', HOUR_MS, { fence: held.fence }), 'FENCED', 'a lost lock')
    for (const ttlMs of [0, 1.5, Number.MAX_SAFE_INTEGER]) await refuses(view.touch('k', ttlMs), 'INVALID', `a TTL of ${ttlMs}`)
    equal(await leasesLeft(store, 1), 1, 'no empty leases')
  },
  async 'a transaction gives each put its own TTL'(store) {
    const put = (key: string, ttlMs: number) => ({ type: 'put', key, value: 'v', ttlMs }) as const
    await store.transaction({
      success: [put('a', HOUR_MS), { type: 'transaction', success: [put('b', 2 * HOUR_MS)] }],
      failure: [put('c', HOUR_MS)],
    })
    const ttlOf = async (key: string) => (await store.leaseInfo(await leaseOf(store, key)))?.ttlMs
    equal([await ttlOf('a'), await ttlOf('b'), await store.get('c')], [HOUR_MS, 2 * HOUR_MS, null], 'the TTLs')
    await refuses(store.transaction({ success: [{ ...put('a', HOUR_MS), lease: 'keep' }] }), 'INVALID', 'a TTL and a lease')
    const unknownLease = { type: 'put', key: 'e', value: '', lease: 99n } as const
    await refuses(store.transaction({ success: [put('d', HOUR_MS), unknownLease] }), 'LEASE_NOT_FOUND', 'another put fails')
    equal(await leasesLeft(store, 2), 2, 'no lease of a put that did not run')
  },
  async 'concurrent increments each get their own number'(store) {
    const numbers = await Promise.all(upTo(20).map(() => store.increment('n')))
    equal(
      numbers.sort((a, b) => a - b),
      upTo(20),
      'results',
    )
    equal([await store.increment('n', -25), await store.get('n')], [-5, 'n=-5'], 'a decrement')
  },
  async 'increment sets a TTL only when it creates the key, and refuses non-integers'(store) {
    await store.increment('n', 1, { ttlMs: HOUR_MS })
    const lease = await leaseOf(store, 'n')
    await store.increment('n', 1, { ttlMs: 2 * HOUR_MS })
    equal([await leaseOf(store, 'n'), (await store.leaseInfo(lease))?.ttlMs], [lease, HOUR_MS], 'the lease')
    await store.put('text', '1.5')
    await refuses(store.increment('text'), 'INVALID', 'a stored fraction')
    await refuses(store.increment('n', 0.5), 'INVALID', 'a fractional amount')
    await refuses(store.increment('n', Number.MAX_SAFE_INTEGER), 'TOO_LARGE', 'an overflow')
    equal(await store.getMany(['n', 'text']), ['n=2', 'text=1.5'], 'unchanged')
  },
  async 'a counter in a window always gets a TTL, keeps it, and reports the time left'(store) {
    const view = store.namespace('a/')
    const hit = async (key: string, windowMs: number) => {
      const { value, remainingMs } = await view.increment(key, 1, { windowMs })
      return [value, Math.ceil(remainingMs / HOUR_MS)]
    }
    equal([...(await hit('n', HOUR_MS)), ...(await hit('n', 2 * HOUR_MS))], [1, 1, 2, 1], 'a new key, and a longer window')
    await view.increment('refunded', -1)
    await view.increment('refunded', 1, { ttlMs: HOUR_MS })
    equal(await leaseOf(store, 'a/refunded'), 0n, 'ttlMs leaves an existing key alone')
    equal(await hit('refunded', 2 * HOUR_MS), [1, 2], 'a key without a TTL')
    equal((await store.leaseInfo(await leaseOf(store, 'a/refunded')))?.ttlMs, 2 * HOUR_MS, 'its new TTL')
    await view.put('text', 'x')
    await refuses(hit('text', HOUR_MS), 'INVALID', 'a value that is no number')
    await refuses(hit('n', 0), 'INVALID', 'a window of 0')
    await refuses(view.increment('n', 1, { windowMs: HOUR_MS, ttlMs: HOUR_MS } as WindowOptions), 'INVALID', 'both options')
    equal([await view.get('n'), await leaseOf(store, 'a/text')], ['n=2', 0n], 'unchanged')
  },
  async 'getWithTtl returns the value and the time left'(store) {
    const view = store.namespace('a/')
    await view.put('lasting', '1')
    await view.put('expiring', '2', { ttlMs: HOUR_MS })
    const [lasting, missing] = [await view.getWithTtl('lasting'), await view.getWithTtl('missing')]
    equal([lasting, lasting?.remainingMs === Number.POSITIVE_INFINITY, missing], ['lasting=1', true, null], 'keys without a TTL')
    const expiring = await view.json().getWithTtl('expiring')
    equal([expiring?.value, Math.ceil((2 * (expiring?.remainingMs ?? 0)) / HOUR_MS)], [2, 2], 'an expiring key')
  },
  async 'a channel delivers later messages in order, to its own namespace only'(store) {
    const [chat, other] = [store.namespace('a/').channel<number>('chat'), store.channel<number>('chat')]
    await chat.publish(0)
    const [first, second, outside] = await Promise.all([chat.subscribe(), chat.subscribe(), other.subscribe()])
    for (const message of [1, 2, 2]) await chat.publish(message)
    await other.publish(9)
    for (const messages of [first, second]) {
      const seen = []
      for await (const message of messages) if (seen.push(message) === 3) break
      equal(seen, [1, 2, 2], 'the messages')
    }
    equal([(await outside.next()).value, await all(store.json().entries())], [9, []], 'the other namespace, and a JSON view')
    await outside.close()
    await refuses(chat.publish(Number.NaN), 'INVALID', 'no JSON')
  },
  async 'messages that are not awaited keep the order of their calls'(store) {
    const messages = await store.channel<number>('chat').subscribe()
    await Promise.all(upTo(50).map((message) => store.channel<number>('chat').publish(message)))
    const seen = []
    for await (const message of messages) if (seen.push(message) === 50) break
    equal(seen, upTo(50), 'the messages')
  },
  async 'concurrent updates lose nothing and need at most two attempts each'(store) {
    let attempts = 0
    await Promise.all(upTo(20).map(() => store.update('k', (entry) => (attempts++, `${entry?.text() ?? ''}x`))))
    equal([await store.get('k'), attempts <= 40], [`k=${'x'.repeat(20)}`, true], `after ${attempts} attempts`)
  },
  async 'update keeps the lease, skips, deletes, retries and honours a fence'(store) {
    const created = await store.update('k', () => 'a', { ttlMs: HOUR_MS })
    await store.update('k', () => 'b')
    equal([await leaseOf(store, 'k'), created?.lease === 0n], [created?.lease, false], 'the lease')
    equal((await store.update('k', () => undefined))?.version, 2, 'no write')
    await refuses(
      store.update('k', (entry) => entry?.json<string>()),
      'INVALID',
      'the error of the updater',
    )
    const held = await store.lock('lock')
    await held.release()
    for (const next of ['c', null])
      await refuses(
        store.update('k', () => next, { fence: held.fence }),
        'FENCED',
        'a lost lock',
      )
    const seen: unknown[] = []
    const deleted = await store.update('k', async (entry) => {
      if (seen.push(entry) === 1) await store.put('k', 'c')
      return null
    })
    equal([seen, deleted, await store.get('k')], [['k=b', 'k=c'], null, null], 'a delete after a conflict')
  },
  async 'updateMany gives a TTL to one key of several'(store) {
    const view = store.namespace('a/').json<number>()
    await view.put('stock', 5)
    await view.put('cart', 7)
    const keys = ['stock', 'hold', 'cart', 'missing']
    await view.updateMany(keys, ([stock = 0], transaction) => {
      for (const key of keys.slice(1)) transaction.expire(key, HOUR_MS)
      return [stock - 1, 1, undefined, undefined]
    })
    const ttls = () => Promise.all(keys.map(async (key) => (await store.leaseInfo(await leaseOf(store, `a/${key}`)))?.ttlMs ?? 0))
    equal(await view.getMany(keys), [4, 1, 7, undefined], 'the values')
    equal(await ttls(), [0, HOUR_MS, HOUR_MS, 0], 'the TTLs')
    await view.updateMany(keys, (values, transaction) => (transaction.expire('hold', 3 * HOUR_MS), values), { ttlMs: 2 * HOUR_MS })
    equal(await ttls(), [2 * HOUR_MS, 3 * HOUR_MS, 2 * HOUR_MS, 0], 'the option for the other keys')
    const expiring = (key: string, ttlMs: number) => view.updateMany(keys, (_, transaction) => transaction.expire(key, ttlMs))
    await refuses(expiring('other', HOUR_MS), 'INVALID', 'a key that is not updated')
    await refuses(expiring('hold', 0), 'INVALID', 'a TTL of 0')
  },
  async 'getMany reads any number of keys at one revision'(store) {
    const { revision } = await store.put('a', '0')
    equal(await store.getMany([]), [], 'no keys')
    const [found] = await Promise.all([store.getMany(upTo(700).map(() => 'a')), store.put('a', '1').then(() => store.put('a', '2'))])
    equal([found.length, new Set(found.map((entry) => entry?.modRevision)).size], [700, 1], 'one revision')
    equal(await store.getMany(['missing', 'a'], { revision }), [null, 'a=0'], 'an old revision')
    await store.put('large', new Uint8Array(1_000_000))
    const large = await store.getMany(upTo(5).map(() => 'large'))
    equal(
      large.map((entry) => entry?.value.length),
      upTo(5).map(() => 1_000_000),
      'more than fits one response',
    )
  },
  async 'a watch reports a write that its store is asked for right after the iteration began'(store) {
    const ask = async (view: Namespace, key: string) => {
      const events = view.watch(key)[Symbol.asyncIterator]()
      const first = events.next()
      await view.put(key, 'first')
      // Without this write, a watch that missed the first one would wait forever.
      await view.put(key, 'second')
      const { value } = (await first) as IteratorYieldResult<WatchEvent>
      await events.return?.()
      return value.type === 'put' && value.entry.text()
    }
    await store.put('warm', '')
    const answers = await Promise.all(upTo(40).map((at) => ask(at % 2 === 0 ? store : store.namespace('a/'), `reply/${at}`)))
    equal([...new Set(answers)], ['first'], 'the first events')
  },
  async 'startWatch reports the writes after it, also before anything reads it'(store) {
    const view = store.namespace('a/').json<number>()
    const { revision } = await view.put('k', 0)
    const [events, earlier] = await Promise.all([view.startWatch(), view.startWatch('k', { fromRevision: revision })])
    await view.put('k', 1)
    equal((await events.next()).value, { type: 'put', key: 'k', revision: revision + 1, value: 1 }, 'the next write')
    for await (const event of earlier) if (event.revision === revision) break
    const pending = events.next()
    await events.close()
    equal([(await pending).done, (await earlier.next()).done], [true, true], 'after close, and after a loop')
    await refuses(view.startWatch('k', { deadlineMs: 0 }), 'INVALID', 'a deadline of 0')
  },
  async 'an observer sees a campaign that its store is asked for right after the iteration began'(store) {
    const election = store.election('e')
    const observed = (async () => {
      for await (const leader of election.observe()) if (leader !== null) return leader.text()
      return null
    })()
    const leadership = await election.campaign('one')
    equal(await observed, 'one', 'the leader')
    await leadership.resign()
  },
  async 'a namespace reads, writes and watches only its own keys'(store) {
    for (const key of ['a', 'a/', 'a0']) await store.put(key, 'outside')
    const view = store.namespace('a/')
    const { revision } = await view.put('k', '1')
    await view.namespace('n/').increment('c')
    equal((await view.put('k', '2', { previous: true })).previous, 'k=1', 'previous')
    equal(await view.update('k', (entry) => entry?.keyText()), 'k=k', 'update')
    equal([await store.get('a/n/c'), await view.getMany(['k', 'a'])], ['a/n/c=1', ['k=k', null]], 'keys')
    equal(await all(view.entries({ from: '', to: null })), ['k=k', 'n/c=1'], 'an open range')
    const { results } = await view.transaction({
      compare: [{ key: 'k', value: 'k' }],
      success: [{ type: 'transaction', success: [{ type: 'delete', key: { prefix: '' }, previous: true }] }],
    })
    equal(results[0]?.type === 'transaction' && results[0].results, [{ type: 'delete', count: 2, entries: ['k=k', 'n/c=1'] }], 'nested')
    equal((await store.range({ prefix: '' })).count, 3, 'the keys outside')
    for await (const event of view.watch({ prefix: '' }, { fromRevision: revision - 1 })) {
      equal(event.type === 'put' && [keyText(event), event.entry], ['k', 'k=1'], 'the first event')
      break
    }
    await refuses(view.get(''), 'INVALID', 'the empty key')
  },
  async 'locks of a namespace have prefixed names, and their fences work everywhere'(store) {
    const view = store.namespace('a/')
    const leadership = await view.election('e').campaign('one')
    await leadership.proclaim('two')
    equal([(await view.get(leadership.key))?.text(), (await view.election('e').leader())?.key], ['two', leadership.key], 'the key')
    await refuses(store.lock('a/e', { waitMs: 0 }), 'DEADLINE', 'the same queue')
    await store.namespace('b/').put('k', 'v', { fence: leadership.fence })
    await leadership.resign()
    await refuses(view.put('k', 'v', { fence: leadership.fence }), 'FENCED', 'after resigning')
    equal(await view.lead('e', async (lead) => keyText(lead).slice(0, 2)), 'e/', 'lead')
  },
  async 'JSON values round-trip, and those that JSON would lose are refused'(store) {
    const values = store.json<{ n: number } | null>()
    const { revision } = await values.put('null', null)
    equal(await values.update('k', (value) => ({ n: (value?.n ?? 0) + 1 })), { n: 1 }, 'update')
    equal(
      (await values.getMany(['null', 'missing'])).map((value) => typeof value),
      ['object', 'undefined'],
      'null and missing',
    )
    for (const bad of [undefined, 1n, { n: Number.NaN }, [new Map()]]) await refuses(store.json().put('bad', bad), 'INVALID', 'no JSON')
    equal(
      await all(values.entries()),
      [
        ['k', { n: 1 }],
        ['null', null],
      ],
      'entries',
    )
    equal(await store.json((value) => typeof value).get('k'), 'object', 'parse')
    for await (const event of values.watch('k', { fromRevision: revision })) {
      equal(event, { type: 'put', key: 'k', revision: revision + 1, value: { n: 1 } }, 'watch')
      break
    }
  },
  async 'JSON.stringify works on entries'(store) {
    await store.grantLease(HOUR_MS, { id: 255n })
    await store.put('é', Uint8Array.of(0xff, 0), { lease: 255n })
    const { key, keyEncoding, value, valueEncoding, lease } = JSON.parse(JSON.stringify(await store.get('é'))) as Record<string, unknown>
    equal([key, keyEncoding, value, valueEncoding, lease], ['é', 'utf8', '/wA=', 'base64', '00000000000000ff'], 'fields')
  },
}

/** Returns the test cases for the convenience API. Each case needs a store without keys and leases. */
export const dailyCallConformance = (): readonly DailyCallCase[] => Object.entries(cases).map(([name, run]) => ({ name, run }))
