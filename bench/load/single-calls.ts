// @ts-check
/** The calls of bench/single.ts, in each system's own terms. Values are text. */

/** @typedef {Record<string, (...args: any[]) => any>} Calls */

const HOUR_MS = 3_600_000
const LOCK_MS = 10_000
const CHANNEL = 'messages'

/** @param {any} store @returns {Calls} */
export function balsaCalls(store) {
  const channel = store.channel(CHANNEL)
  return {
    get: async (key) => (await store.get(key)).text(),
    getMany: async (keys) => (await store.getMany(keys)).map((/** @type {any} */ entry) => entry.text()),
    range: async (keys) => (await store.range({ from: keys[0], to: `${keys.at(-1)}\0` })).entries.map((/** @type {any} */ e) => e.text()),
    getWithTtl: async (key) => (await store.getWithTtl(key)).text(),
    put: (key, value) => store.put(key, value),
    ttl: (key, value) => store.put(key, value, { ttlMs: HOUR_MS }),
    touch: (key) => store.touch(key, HOUR_MS),
    delete: (key) => store.delete(key),
    append: (key, value) => store.append(key, value),
    increment: (key) => store.increment(key),
    hit: (key) => store.increment(key, 1, { windowMs: HOUR_MS }),
    create: (key, value) => store.compareAndPut(key, { modRevision: 0 }, value),
    update: (key, value) => store.update(key, () => value),
    transaction: (keys, value) => store.transaction({ success: keys.map((/** @type {string} */ key) => ({ type: 'put', key, value })) }),
    lock: async (key) => (await store.lock(key, { ttlMs: LOCK_MS })).release(),
    publish: (message) => channel.publish(message),
    async subscribe(onMessage) {
      const messages = await channel.subscribe()
      void (async () => {
        for await (const message of messages) onMessage(message)
      })()
    },
  }
}

/** @param {any} client of ioredis @returns {Calls} */
export function valkeyCalls(client) {
  const hit = "local n=redis.call('incr',KEYS[1]) redis.call('pexpire',KEYS[1],ARGV[1],'NX') return {n,redis.call('pttl',KEYS[1])}"
  client.defineCommand('hit', { numberOfKeys: 1, lua: hit })
  client.defineCommand('release', { numberOfKeys: 1, lua: "return redis.call('get',KEYS[1])==ARGV[1] and redis.call('del',KEYS[1]) or 0" })
  return {
    get: (key) => client.get(key),
    getMany: (keys) => client.mget(keys),
    // Valkey's keys have no order, so it is told which keys the range has.
    range: (keys) => client.mget(keys),
    getWithTtl: async (key) => (await Promise.all([client.get(key), client.pttl(key)]))[0],
    put: (key, value) => client.set(key, value),
    ttl: (key, value) => client.set(key, value, 'PX', HOUR_MS),
    touch: (key) => client.pexpire(key, HOUR_MS),
    delete: (key) => client.del(key),
    append: (key, value) => client.append(key, value),
    increment: (key) => client.incr(key),
    hit: (key) => client.hit(key, HOUR_MS),
    create: (key, value) => client.set(key, value, 'NX'),
    async update(key, value) {
      while ((await client.set(key, value, 'IFEQ', await client.get(key))) === null);
    },
    transaction: (keys, value) => client.mset(keys.flatMap((/** @type {string} */ key) => [key, value])),
    async lock(key) {
      await client.set(key, 'holder', 'PX', LOCK_MS, 'NX')
      await client.release(key, 'holder')
    },
    publish: (message) => client.publish(CHANNEL, message),
    subscribe: (onMessage) =>
      client
        .duplicate()
        .on('message', (/** @type {string} */ _, /** @type {string} */ message) => onMessage(message))
        .subscribe(CHANNEL),
  }
}

/** @param {any} database of node:sqlite @returns {Calls} */
export function sqliteCalls(database) {
  database.exec('pragma journal_mode = wal; pragma synchronous = full; create table t (k text primary key, v) without rowid')
  const [put, get] = [database.prepare('replace into t values (?, ?)'), database.prepare('select v from t where k = ?')]
  return { put: (key, value) => put.run(key, value), get: (key) => get.get(key).v, exec: (sql) => database.exec(sql) }
}
