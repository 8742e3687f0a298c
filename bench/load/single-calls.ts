/** The calls of bench/single.ts, in each system's own terms. Values are text. */
import type { DatabaseSync } from 'node:sqlite'
import type { Store } from 'balsa'
import type { Redis } from './client-types.ts'

type Text = string | undefined
type Write = (key: string, value: string) => unknown

export interface Calls {
  get: (key: string) => Text | Promise<Text>
  getMany: (keys: string[]) => Promise<Text[]>
  range: (keys: string[]) => Promise<Text[]>
  getWithTtl: (key: string) => Promise<Text>
  put: Write
  ttl: Write
  touch: (key: string) => unknown
  delete: (key: string) => unknown
  append: Write
  increment: (key: string) => unknown
  hit: (key: string) => unknown
  create: Write
  update: Write
  transaction: (keys: string[], value: string) => unknown
  lock: (key: string) => unknown
  publish: (message: string) => unknown
  subscribe: (onMessage: (message: string) => void) => Promise<unknown>
  /** Runs SQL. Only SQLite has it. */
  exec?: (sql: string) => void
}

/** The commands that `valkeyCalls` defines. */
interface Scripts {
  hit(key: string, windowMs: number): Promise<unknown>
  release(key: string, holder: string): Promise<unknown>
}

const HOUR_MS = 3_600_000
const LOCK_MS = 10_000
const CHANNEL = 'messages'

export function balsaCalls(store: Store): Calls {
  const channel = store.channel<string>(CHANNEL)
  return {
    get: async (key) => (await store.get(key))?.text(),
    getMany: async (keys) => (await store.getMany(keys)).map((entry) => entry?.text()),
    range: async (keys) => (await store.range({ from: keys[0] ?? '', to: `${keys.at(-1)}\0` })).entries.map((entry) => entry.text()),
    getWithTtl: async (key) => (await store.getWithTtl(key))?.text(),
    put: (key, value) => store.put(key, value),
    ttl: (key, value) => store.put(key, value, { ttlMs: HOUR_MS }),
    touch: (key) => store.touch(key, HOUR_MS),
    delete: (key) => store.delete(key),
    append: (key, value) => store.append(key, value),
    increment: (key) => store.increment(key),
    hit: (key) => store.increment(key, 1, { windowMs: HOUR_MS }),
    create: (key, value) => store.compareAndPut(key, { modRevision: 0 }, value),
    update: (key, value) => store.update(key, () => value),
    transaction: (keys, value) => store.transaction({ success: keys.map((key) => ({ type: 'put', key, value })) }),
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

export function valkeyCalls(client: Redis & Scripts): Calls {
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
    transaction: (keys, value) => client.mset(keys.flatMap((key) => [key, value])),
    async lock(key) {
      await client.set(key, 'holder', 'PX', LOCK_MS, 'NX')
      await client.release(key, 'holder')
    },
    publish: (message) => client.publish(CHANNEL, message),
    subscribe: (onMessage) =>
      client
        .duplicate()
        .on('message', (_, message) => onMessage(message))
        .subscribe(CHANNEL),
  }
}

export function sqliteCalls(database: DatabaseSync): Pick<Calls, 'get' | 'put' | 'exec'> {
  database.exec('pragma journal_mode = wal; pragma synchronous = full; create table t (k text primary key, v) without rowid')
  const [put, get] = [database.prepare('replace into t values (?, ?)'), database.prepare('select v from t where k = ?')]
  return { put: (key, value) => put.run(key, value), get: (key) => get.get(key)?.['v'] as Text, exec: (sql) => database.exec(sql) }
}
