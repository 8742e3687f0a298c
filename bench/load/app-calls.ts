/** One application process of bench/apps.ts. It opens the client that its argument describes, and runs the loads that it is sent. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Store } from 'balsa'
import type { EtcdTransaction, Redis } from './client-types.ts'
import { untilDurable } from './valkey.ts'

export interface App {
  client: 'balsa' | 'raft' | 'etcd' | 'valkey'
  /** Where the client resolves. */
  from: string
  number: number
  /** Those of Balsa's `openStore` or `connect`, or the following. */
  options: { endpoints?: string[]; endpoint?: string; isDurable?: boolean; [option: string]: unknown }
  /** How many clients this process opens. */
  stores?: number
}

/** Runs until it has reached both `seconds` and `calls`. */
export interface Load {
  work: string
  callers: number
  seconds: number
  calls?: number
}

type Calls = Record<string, (key: string) => unknown>

const VALUE = 'x'.repeat(256)
const HOUR_MS = 3_600_000
const LOCK_MS = 10_000
const KEYS = 1000
/** The key that every call of the busy load updates, together with a key of its own. */
const STOCK = 'stock'
/** The expiring keys of the mixed load, which all three applications share. */
const SESSIONS = 100_000
/** Mirror reads per event-loop iteration. The reader yields between these batches, so that the mirror can receive updates. */
const MIRROR_READS = 10_000

const { client, from, number, options, stores = 1 }: App = JSON.parse(process.argv[2] ?? '{}')
const load = createRequire(join(from, 'package.json'))
let lastStore: Store | undefined

/** Resolves the calls that wait for their own message. */
const awaited = new Map<string, (value?: unknown) => void>()
const received = (message: string) => awaited.get(message)?.()

async function balsaCalls(): Promise<Calls> {
  const { connect, openStore } = load('balsa')
  const store: Store = await ('endpoints' in options ? connect(options) : openStore(options))
  lastStore = store
  const channel = () => store.channel<string>('messages')
  return {
    busy: (key) =>
      store.json<number | string>().updateMany([STOCK, key], ([stock = 0]) => [Number(stock) - 1, VALUE], { deadlineMs: HOUR_MS }),
    limit: (key) => store.increment(key, 1, { windowMs: HOUR_MS }),
    renew: (key) => store.touch(key, HOUR_MS),
    publish: (message) => channel().publish(message),
    async subscribe() {
      const messages = await channel().subscribe()
      void (async () => {
        for await (const message of messages) received(message)
      })()
    },
    put: (key) => store.put(key, VALUE),
    get: (key) => store.get(key),
    ttl: (key) => store.put(key, VALUE, { ttlMs: HOUR_MS }),
    lock: async (key) => (await store.lock(key, { ttlMs: LOCK_MS })).release(),
  }
}

/** Raft alone: a replica on the application's thread, whose state machine keeps nothing. */
async function raftCalls(): Promise<Calls> {
  const stateMachine = {
    apply: (batch: unknown[]) => batch.map(() => null),
    query: () => null,
    async *snapshot() {},
    restore: async () => undefined,
  }
  const replica = await load('balsa').Replica.open({ ...options, stateMachine, forwarding: true, busyPolling: false })
  await replica.waitFor('leader-known')
  return { put: (key) => replica.propose(Buffer.from(key + VALUE)), get: (key) => replica.read(key) }
}

async function etcdCalls(): Promise<Calls> {
  const etcd = new (load('etcd3').Etcd3)({ hosts: options.endpoints })
  const grant = async () => (await etcd.leaseClient.leaseGrant({ TTL: HOUR_MS / 1000 })).ID
  const write = (key: string) => etcd.put(key).value(VALUE)
  return {
    busy: (key) =>
      etcd.stm({ retries: Infinity }).transact(async (transaction: EtcdTransaction) => {
        await transaction.put(STOCK).value(Number(await transaction.get(STOCK).string()) - 1)
        await transaction.put(key).value(VALUE)
      }),
    async limit(key) {
      // etcd has no counter, so a key's version counts the hits.
      const { succeeded } = await etcd.if(key, 'Version', '>', 0).then(etcd.put(key).value('').ignoreLease(), etcd.get(key)).commit()
      if (!succeeded)
        await write(key)
          .lease(await grant())
          .exec()
    },
    renew: (key) => grant().then((lease) => etcd.put(key).lease(lease).touch()),
    publish: (message) => etcd.put('messages').value(message).exec(),
    subscribe: async () =>
      (await etcd.watch().key('messages').create()).on('put', ({ value }: { value: Buffer }) => received(String(value))),
    put: (key) => write(key).exec(),
    get: (key) => etcd.get(key).buffer(),
    ttl: (key) => grant().then((lease) => write(key).lease(lease).exec()),
    lock: async (key) => (await etcd.lock(key).acquire()).release(),
  }
}

/**
 * Updates the stock with WATCH and MULTI, which need a connection for each call. A process's calls take turns, so that they do not conflict
 * with each other, but the next does not wait for the fsync.
 */
function valkeySale(valkey: Redis): Calls[string] {
  const idle: Redis[] = []
  let turn = Promise.resolve()
  const sell = async (connection: Redis, key: string) => {
    for (let done: unknown = null; done === null;) {
      const [, [stock]] = await Promise.all([connection.watch(STOCK, key), connection.mget(STOCK, key)])
      done = await connection
        .multi()
        .set(STOCK, Number(stock) - 1)
        .set(key, VALUE)
        .exec()
    }
  }
  return async (key) => {
    const connection = idle.pop() ?? valkey.duplicate({ enableAutoPipelining: false }).on('error', () => undefined)
    await (turn = turn.then(() => sell(connection, key)))
    if (options.isDurable) await untilDurable((command) => connection.call(...command))
    idle.push(connection)
  }
}

async function valkeyCalls(): Promise<Calls> {
  const valkey = new (load('ioredis'))(options.endpoint, { enableAutoPipelining: true })
  // Ignore connection errors: ioredis reconnects until the server listens, and a later failure rejects a call.
  valkey.on('error', () => undefined)
  // WAITAOF blocks its connection, so reads have their own.
  const reader = valkey.duplicate().on('error', () => undefined)
  while (((await valkey.info('replication')).match(/state=online/g)?.length ?? 0) < (options.isDurable ? 2 : 0)) await sleep(100)
  /** The pending WAITAOF (fsync on the primary and a replica), shared by one event-loop iteration's writes. */
  let barrier: Promise<unknown> | null = null
  const synced = () =>
    (barrier ??= new Promise((resolve) => setImmediate(resolve)).then(() => {
      barrier = null
      return untilDurable((command) => valkey.call(...command))
    }))
  const write = (sent: Promise<unknown>) => (options.isDurable ? Promise.all([sent, synced()]) : sent)
  valkey.defineCommand('release', { numberOfKeys: 1, lua: "return redis.call('get',KEYS[1])==ARGV[1] and redis.call('del',KEYS[1]) or 0" })
  const count = "local n=redis.call('incr',KEYS[1]) redis.call('pexpire',KEYS[1],ARGV[1],'NX') return {n,redis.call('pttl',KEYS[1])}"
  valkey.defineCommand('count', { numberOfKeys: 1, lua: count })
  return {
    busy: valkeySale(valkey),
    limit: (key) => write(valkey.count(key, HOUR_MS)),
    renew: (key) => write(valkey.pexpire(key, HOUR_MS)),
    // A message is not logged, so there is no fsync to wait for.
    publish: (message) => reader.publish('messages', message),
    subscribe: () =>
      valkey
        .duplicate()
        .on('message', (_: string, message: string) => received(message))
        .subscribe('messages'),
    put: (key) => write(valkey.set(key, VALUE)),
    get: (key) => reader.getBuffer(key),
    ttl: (key) => write(valkey.set(key, VALUE, 'PX', HOUR_MS)),
    async lock(key) {
      await write(valkey.set(key, number, 'PX', LOCK_MS, 'NX'))
      await write(valkey.release(key, number))
    },
  }
}

const open = { balsa: balsaCalls, raft: raftCalls, etcd: etcdCalls, valkey: valkeyCalls }[client]
const clients = await Promise.all(Array.from({ length: stores }, open))
const [calls = {}] = clients
let next = 0
const nextKey = (prefix: string) => `${prefix}/${number}/${next++ % KEYS}`

let nextSession = number

/** Writes this application's third of the expiring keys, unless it has done so. */
async function fillSessions() {
  const writer = async () => {
    while (nextSession < SESSIONS) await calls['ttl']?.(`session/${(nextSession += 3) - 3}`)
  }
  await Promise.all(Array.from({ length: 50 }, writer))
}

let nextMessage = 0
let subscription: unknown
let ownSessions: Promise<unknown> | undefined

/** Writes the keys of the session load. */
async function logIn() {
  const writer = async () => {
    for (let at = 0; at < KEYS / 50; at++) await calls['ttl']?.(nextKey('login'))
  }
  await Promise.all(Array.from({ length: 50 }, writer))
}

/** Publishes a message, and waits until it has come back to this process. */
async function roundTrip(own: Calls) {
  const message = `${number}/${nextMessage++}/${VALUE}`
  await Promise.all([new Promise((resolve) => awaited.set(message, resolve)), own['publish']?.(message)])
  awaited.delete(message)
}

for (const each of clients) {
  each['mixed'] = () => each[Math.random() < 0.1 ? 'ttl' : 'get']?.(`session/${Math.floor(Math.random() * SESSIONS)}`)
  // What a session store with `exactExpiry` does for a request that leaves its session unchanged.
  each['session'] = async (key) => {
    await each['get']?.(key)
    await each['renew']?.(key)
  }
  each['message'] = () => roundTrip(each)
}

async function timed({ work, callers, seconds, calls: least = 0 }: Load) {
  if (work === 'mixed') await fillSessions()
  if (work === 'session') await (ownSessions ??= logIn())
  if (work === 'message') await (subscription ??= calls['subscribe']?.(''))
  const mirror = work === 'mirror' ? await lastStore?.mirror({ prefix: 'put/' }, { maxStaleMs: 5000 }) : undefined
  const prefix = { get: 'put', session: 'login' }[work] ?? work
  const [startMs, first, cpu] = [performance.now(), next, process.cpuUsage()]
  const caller = async (own: Calls) => {
    const call = mirror === undefined ? own[work] : () => readMirror(mirror)
    while (next - first < least || performance.now() - startMs < 1000 * seconds) await call?.(nextKey(prefix))
  }
  await Promise.all(clients.flatMap((own) => Array.from({ length: callers }, () => caller(own))))
  const { user, system } = process.cpuUsage(cpu)
  const report = { calls: next - first, rate: (1000 * (next - first)) / (performance.now() - startMs), cpuUs: user + system }
  await mirror?.close()
  return { ...report, rss: process.memoryUsage.rss() }
}

function readMirror(mirror: { get(key: string): unknown }) {
  for (let read = 1; read < MIRROR_READS; read++) if (mirror.get(nextKey('put')) === null) throw new Error('the mirror lacks a key')
  return new Promise((resolve) => setImmediate(resolve))
}

for (let key = 0; key < KEYS; key += 50) await Promise.all(Array.from({ length: 50 }, () => calls['put']?.(nextKey('put'))))
process.on('message', (given) => void timed(given as Load).then((report) => process.send?.(report)))
process.on('disconnect', () => process.exit())
process.send?.({ calls: 0, rate: 0, cpuUs: 0, rss: process.memoryUsage.rss() })
