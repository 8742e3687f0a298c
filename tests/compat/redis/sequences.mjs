/**
 * Makes the same random calls on one Valkey connection and on a store, without awaiting them. Each write must give Valkey's result. A read
 * must give what Valkey had at that call, or later in the burst, because on Balsa no write waits for a read.
 */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { setImmediate } from 'node:timers/promises'

const SEEDS = process.env['BALSA_SEED'] ? [process.env['BALSA_SEED']] : Array.from({ length: 20 }, (_, at) => String(at + 1))
const BURSTS = 10
const [COUNTERS, TEXTS, HASH] = [['n1', 'n2'], ['t1', 't2'], 'hash']
const STRINGS = [...COUNTERS, ...TEXTS]

const textOf = (entry) => entry?.text() ?? null
const ok = () => 'OK'

/** For each command: its keys, the call on Valkey, and the call on Balsa with its result in Valkey's form. */
const WRITES = {
  SET: [STRINGS, (redis, key, n) => redis.set(key, n), (store, key, n) => store.put(key, `${n}`).then(ok)],
  PSETEX: [
    STRINGS,
    (redis, key, n) => redis.psetex(key, 600_000, n),
    (store, key, n) => store.put(key, `${n}`, { ttlMs: 600_000 }).then(ok),
  ],
  DEL: [[...STRINGS, HASH], (redis, key) => redis.del(key), async (store, key) => (await store.delete(key)).count],
  GETDEL: [
    STRINGS,
    (redis, key) => redis.getdel(key),
    async (store, key) => textOf((await store.delete(key, { previous: true })).entries[0]),
  ],
  INCRBY: [COUNTERS, (redis, key, n) => redis.incrby(key, n), (store, key, n) => store.increment(key, n)],
  APPEND: [TEXTS, (redis, key, n) => redis.append(key, n), async (store, key, n) => (await store.append(key, `${n}`)).valueBytes],
  DECRBY: [COUNTERS, (redis, key, n) => redis.decrby(key, n), (store, key, n) => store.json().update(key, (count = 0) => count - n)],
  MSET: [
    COUNTERS,
    (redis, _, n) => redis.mset(COUNTERS.flatMap((key) => [key, n])),
    (store, _, n) => store.updateMany(COUNTERS, () => [`${n}`, `${n}`]).then(ok),
  ],
  HSET: [
    [HASH],
    async (redis, key, n) => (await Promise.all([redis.hset(key, `f${n % 3}`, n), redis.hgetall(key)]))[1],
    (store, key, n) => store.json().update(key, (hash) => ({ ...hash, [`f${n % 3}`]: `${n}` })),
  ],
}

const hashText = (hash = {}) => JSON.stringify(hash, ['f0', 'f1', 'f2'])

/** For each command: its keys, and the call on Balsa, which returns pairs of key and value. */
const READS = {
  GET: [STRINGS, async (store, key) => [[key, textOf(await store.get(key))]]],
  MGET: [STRINGS, async (store) => (await store.getMany(STRINGS)).map((entry, at) => [STRINGS[at], textOf(entry)])],
  HGETALL: [[HASH], async (store, key) => [[key, hashText(await store.json().get(key))]]],
}

async function stateOf(redis) {
  const [values, hash] = await Promise.all([redis.mget(STRINGS), redis.hgetall(HASH)])
  return { ...Object.fromEntries(STRINGS.map((key, at) => [key, values[at]])), [HASH]: hashText(hash) }
}

/** Ends with reads of all keys, which no write follows, so that they must equal Valkey's. */
function burstOf(below) {
  const commands = Object.entries({ ...WRITES, ...READS })
  const calls = Array.from({ length: 1 + below(30) }, () => {
    const [command, [keys]] = commands[below(commands.length)]
    return { command, key: keys[below(keys.length)], n: 1 + below(999), pauses: below(4) === 0 }
  })
  return [...calls, { command: 'MGET' }, { command: 'HGETALL', key: HASH }]
}

async function compare(redis, store, calls, replay) {
  const pending = []
  for (const { command, key, n, pauses } of calls) {
    const ours = (WRITES[command] ?? READS[command]).at(-1)(store, key, n)
    pending.push(Promise.all([ours, WRITES[command]?.[1](redis, key, n), stateOf(redis)]))
    if (pauses) await setImmediate()
  }
  const outcomes = await Promise.all(pending)
  for (const [at, [ours, theirs]] of outcomes.entries()) {
    const message = `${JSON.stringify(calls.slice(0, at + 1))} ended with ${JSON.stringify(ours)}. Replay: ${replay}`
    const wasStored = ([key, value]) => outcomes.slice(at).some(([, , state]) => state[key] === value)
    if (calls[at].command in WRITES) assert.deepEqual(ours, theirs, message)
    else assert.ok(ours.every(wasStored), message)
  }
}

export async function sequences(redis, store) {
  for (const seed of SEEDS) {
    let drawn = 0
    const below = (end) => createHash('sha256').update(`${seed} ${drawn++}`).digest().readUInt32BE() % end
    const replay = `BALSA_SEED=${seed} REDIS=sequences npm run compat -- redis`
    await redis.flushall()
    for (let burst = 0; burst < BURSTS; burst++) await compare(redis, store.namespace(`sequences/${seed}/`), burstOf(below), replay)
  }
  await redis.flushall()
}
