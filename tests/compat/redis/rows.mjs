/**
 * Runs both columns of each row of redis.md on a missing, an existing, an expiring and an expired key, and compares the results and what is
 * stored afterwards. A difference passes only if the row names the sentence of the page that states it.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { codeOf } from '../../docs/blocks.mjs'
import { evaluate } from '../../docs/evaluate.mjs'
import { redisPage, redisRows } from '../../docs/redis-rows.mjs'
import { until } from '../../support/local-cluster.mjs'

const HOUR_MS = 3_600_000
const SHORT_MS = 1000
/** The TTL with which each state is written: null for none, and undefined if nothing is written. */
const STATES = { missing: undefined, existing: null, expiring: HOUR_MS, expired: SHORT_MS }

/** Rounds a time left up to the TTL that the rows or the states set. */
const ttlOf = (ms) => (ms === -1 || ms === Infinity ? 'never' : ms >= 0 ? [5000, 9000, 60_000, HOUR_MS].find((ttl) => ms <= ttl) : 'gone')
const numberOf = (reply) => (reply === null ? undefined : Number(reply))
const hashOf = (reply) =>
  reply.length === 0 ? undefined : Object.fromEntries(reply.flatMap((name, at) => (at % 2 ? [] : [[name, Number(reply[at + 1])]])))
const expiring = (ttlMs) => (ttlMs === null ? {} : { ttlMs })

async function all(iterable) {
  const items = []
  for await (const item of iterable) items.push(item)
  return items
}

/** Each of Redis' data types, with its key: how both sides write it, and how they read its value and TTL. */
const TYPES = {
  string: {
    key: 'a',
    write: ['SET', 'a', '7'],
    put: (store, ttlMs) => store.put('a', '7', expiring(ttlMs)),
    redis: (redis) => Promise.all(['a', 'b'].map(async (key) => [numberOf(await redis.get(key)), ttlOf(await redis.pttl(key))])),
    balsa: (store) => Promise.all(['a', 'b'].map((key) => storedAt(store, key))),
  },
  hash: {
    key: 'user',
    write: ['HSET', 'user', 'id', '7'],
    put: (store, ttlMs) => store.json().put('user', { id: 7 }, expiring(ttlMs)),
    redis: async (redis) => [hashOf(await redis.call('HGETALL', 'user')), ttlOf(await redis.pttl('user'))],
    balsa: (store) => storedAt(store, 'user'),
  },
  set: {
    key: 'tags',
    write: ['SADD', 'tags', 'blue'],
    put: (store, ttlMs) => store.json().put('tags/blue', true, expiring(ttlMs)),
    redis: async (redis) => Promise.all((await redis.smembers('tags')).sort().map(async (tag) => [tag, ttlOf(await redis.pttl('tags'))])),
    async balsa(store) {
      const tags = store.namespace('tags/')
      return Promise.all((await all(tags.json().entries())).map(async ([tag]) => [tag, (await storedAt(tags, tag))[1]]))
    },
  },
  list: {
    key: 'mail',
    write: ['LPUSH', 'mail', 'bob'],
    put: (store) => store.queue('mail').add('bob'),
    redis: (redis) => redis.llen('mail'),
    balsa: async (store) => (await store.queue('mail').counts()).waiting,
  },
  lock: {
    key: 'report',
    write: ['SET', 'report', 'other'],
    // A holder that has crashed: its key stays until its lease ends.
    async put(store, ttlMs) {
      const { id } = await store.grantLease(ttlMs ?? HOUR_MS)
      await store.put(`report/${id.toString(16)}`, 'other', { lease: id })
    },
    redis: (redis) => redis.exists('report'),
    balsa: async (store) => (await store.range({ prefix: 'report/' })).count,
  },
  channel: {
    key: 'news',
    write: ['PUBLISH', 'news', 'earlier'],
    put: (store) => store.channel('news').publish('earlier'),
    redis: (redis) => redis.dbsize(),
    balsa: async (store) => (await store.json().page()).entries.length,
  },
}

async function storedAt(store, key) {
  const found = await store.json().getWithTtl(key)
  return [found?.value, ttlOf(found?.remainingMs)]
}

const nothing = () => undefined
const same = (value) => value
const NO_QUEUE_TTL = { expired: 'A queue does not expire' }

/** By the row's Redis commands: the data type, what the replies mean, what Balsa's result means, and the stated differences. */
const ROWS = {
  'SET a 1': ['string', nothing, nothing],
  'GET a': ['string', ([reply]) => numberOf(reply), same],
  'MGET a b': ['string', ([replies]) => replies.map(numberOf), same],
  'SET a 2 NX PX 5000': ['string', ([reply]) => reply === 'OK', (result) => result?.code !== 'COMPARE_FAILED'],
  'PEXPIRE a 9000': ['string', ([reply]) => reply === 1, same],
  'GET a, PTTL a': ['string', ([reply, ms]) => [numberOf(reply), ttlOf(ms)], (found) => [found?.value, ttlOf(found?.remainingMs)]],
  'SET a 3 KEEPTTL': ['string', nothing, nothing],
  'PERSIST a': ['string', ([reply]) => reply === 1, ({ succeeded }) => succeeded],
  'DEL a': ['string', ([reply]) => reply, ({ count }) => count],
  'INCRBY a 5': ['string', ([reply]) => reply, same],
  'INCR a, PEXPIRE a 60000 NX, PTTL a': ['string', ([n, , ms]) => [n, ttlOf(ms)], ({ value, remainingMs }) => [value, ttlOf(remainingMs)]],
  'MSET a 1 b 2': ['string', ([reply]) => reply === 'OK', ({ succeeded }) => succeeded],
  'MULTI, DECR a, SET b 1 PX 60000, EXEC': ['string', (replies) => replies[3][0], ([a]) => a],
  'SCAN 0': ['string', ([[, keys]]) => keys, ({ entries }) => entries.map(([key]) => key)],
  'GETDEL a': ['string', ([reply]) => numberOf(reply), same],
  'DEL a b': ['string', ([reply]) => reply, ({ results }) => results[0].count + results[1].count],
  'HSET user age 30': ['hash', nothing, nothing],
  'HGETALL user': ['hash', ([reply]) => hashOf(reply), same],
  'SADD tags red': ['set', nothing, nothing, { expiring: 'A set has no TTL of its own' }],
  'SCARD tags': ['set', ([reply]) => reply, ({ count }) => count],
  'SMEMBERS tags': ['set', ([reply]) => reply, async (entries) => (await all(entries)).map(([key]) => key.slice('tags/'.length))],
  'SUBSCRIBE news': [
    'channel',
    async (_, { redis, message }) => (await redis.publish('news', 'later'), (await message)[1]),
    async (messages, { store }) => (await store.channel('news').publish('later'), firstOf(messages)),
  ],
  'PUBLISH news hello': ['channel', async (_, { message }) => (await message)[1], (_, { messages }) => firstOf(messages)],
  'LPUSH mail ann': ['list', nothing, nothing, NO_QUEUE_TTL],
  'LLEN mail': ['list', ([reply]) => reply, ({ waiting }) => waiting, NO_QUEUE_TTL],
  'BRPOP mail 1': ['list', ([reply]) => reply?.slice(1) ?? [], drained, NO_QUEUE_TTL],
  'SET report me NX PX 10000': ['lock', ([reply]) => reply === 'OK', (result) => result?.code !== 'DEADLINE'],
}

async function firstOf(messages) {
  for await (const message of messages) return message
  return undefined
}

async function drained(worker, { store, sent }) {
  // A job that is claimed no longer waits, but `close` hands it back if its handler has not started.
  const isEmpty = ({ waiting, running }) => waiting + running === 0
  await until(async () => isEmpty(await store.queue('mail').counts()), { what: 'an empty queue' })
  await worker.close()
  return sent
}

/** Returns the result and the stored data on Valkey. */
async function onRedis(redis, commands, [typeName, meaning], ttlMs) {
  const type = TYPES[typeName]
  await redis.flushall()
  if (ttlMs !== undefined) await redis.call(...type.write)
  if (typeof ttlMs === 'number') await redis.pexpire(type.key, ttlMs)
  if (ttlMs === SHORT_MS) await sleep(1.2 * SHORT_MS)
  const subscriber = redis.duplicate()
  try {
    const message = once(subscriber, 'message')
    if (commands[0].startsWith('PUBLISH')) await subscriber.subscribe('news')
    const replies = []
    for (const command of commands)
      replies.push(await (command.startsWith('SUBSCRIBE') ? subscriber.subscribe('news') : redis.call(...command.split(' '))))
    return { result: await meaning(replies, { redis, message }), stored: await type.redis(redis) }
  } finally {
    subscriber.disconnect()
  }
}

/** Returns the result and the stored data on Balsa. `store` is an empty namespace. */
async function onBalsa(store, call, [typeName, , meaning], ttlMs) {
  const type = TYPES[typeName]
  if (ttlMs !== undefined) await type.put(store, ttlMs)
  if (ttlMs === SHORT_MS) await sleep(1.2 * SHORT_MS)
  if (ttlMs === SHORT_MS && typeName === 'lock') await until(async () => (await type.balsa(store)) === 0, { what: 'the end of the lease' })
  const [sent, messages] = [[], await store.channel('news').subscribe()]
  const scope = { store, json: store.json(), send: (data) => sent.push(data) }
  const { value } = await evaluate(`export const value = await (${call})`, scope).catch((error) => {
    if (error.code !== 'COMPARE_FAILED' && error.code !== 'DEADLINE') throw error
    return { value: error }
  })
  const result = await meaning(value, { store, sent, messages })
  await messages.close()
  return { result, stored: await type.balsa(store) }
}

export async function rows(checks, redis, store) {
  const page = redisPage().replace(/\s+/g, ' ')
  assert.deepEqual(
    redisRows().map(({ commands }) => commands.join(', ')),
    Object.keys(ROWS),
  )
  for (const [at, { commands, call }] of redisRows().entries()) {
    const row = ROWS[commands.join(', ')]
    await checks.check(commands.join(', '), async () => {
      for (const [state, ttlMs] of Object.entries(STATES)) {
        const [theirs, ours] = await Promise.all([
          onRedis(redis, commands, row, ttlMs),
          onBalsa(store.namespace(`${at}/${state}/`), call, row, ttlMs),
        ])
        const stated = row[3]?.[state]
        if (stated === undefined) assert.deepEqual({ state, ...ours }, { state, ...theirs })
        else assert.notDeepEqual({ state, ...ours }, { state, ...theirs })
        assert.ok(page.includes(stated ?? ''), `redis.md does not say: ${stated}`)
      }
    })
  }
  await checks.check('the list of the page keeps the order of RPUSH', async () => {
    const { push, last } = await evaluate(`${codeOf('docs/redis.md#a-list-that-is-read', 'js')}\nexport { push, last }`, {
      store: store.namespace('list/'),
    })
    const items = Array.from({ length: 120 }, (_, at) => `item ${at}`)
    const [ours, theirs] = [items.map((item) => push('room', item)), items.map((item) => redis.rpush('room', item))]
    assert.deepEqual(await last('room', 50), await redis.lrange('room', -50, -1))
    assert.deepEqual(await Promise.all(ours), await Promise.all(theirs))
  })
  await checks.check('MSET of 200 keys is refused, as the page says', async () => {
    const keys = Array.from({ length: 200 }, (_, at) => `k${at}`)
    assert.equal(await redis.mset(keys.flatMap((key) => [key, '1'])), 'OK')
    await assert.rejects(store.transaction({ success: keys.map((key) => ({ type: 'put', key, value: '1' })) }), {
      code: 'TOO_MANY_OPERATIONS',
    })
    assert.ok(page.includes('TOO_MANY_OPERATIONS'))
  })
  await redis.flushall()
}
