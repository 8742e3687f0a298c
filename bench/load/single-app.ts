/** One side of bench/single.ts. */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { serveTurns } from './rotation.ts'
import { balsaCalls, type Calls, sqliteCalls, valkeyCalls } from './single-calls.ts'

interface App {
  kind: 'store' | 'client' | 'sqlite' | 'valkey'
  from: string
  /** Balsa's options, SQLite's path or Valkey's endpoint. */
  options: { path?: string; endpoint?: string }
  keys: number
  works: string[]
}

const FILL_BATCH = 1000
const KEYS_OF_READ = 10
const ID_DIGITS = 12
const { kind, from, options, keys: keyCount, works }: App = JSON.parse(process.argv[2] ?? '{}')
const load = createRequire(join(from, 'package.json'))

async function open() {
  if (kind === 'store' || kind === 'client') return balsaCalls(await load('balsa')[kind === 'store' ? 'openStore' : 'connect'](options))
  if (kind === 'sqlite') return sqliteCalls(new (load('node:sqlite').DatabaseSync)(options.path))
  // Ignore connection errors: the client reconnects until the server listens, and a later failure rejects a call.
  return valkeyCalls(new (load('ioredis'))(options.endpoint, { enableAutoPipelining: true }).on('error', () => undefined))
}

// bench/single.ts gives SQLite only gets and puts.
const calls = (await open()) as Calls
let lastId = 0
const nextId = () => String(++lastId).padStart(ID_DIGITS, '0')
/** Resolves the calls that wait for their own message. */
const awaited = new Map<string, (value?: unknown) => void>()

/** Returns each kind of work on one size of value, and a function that writes the keys for it. */
function worksOf(size: string, bytes: number, count: number) {
  const padding = 'x'.repeat(bytes - ID_DIGITS)
  /** Each value is new, because SQLite skips the write of a row that has not changed. */
  const value = () => nextId() + padding
  const keyOf = (family: string, at: number) => `${size}/${family}/${String(at).padStart(7, '0')}`
  const any = (family = 'key') => keyOf(family, Math.floor(Math.random() * count))
  function neighbours() {
    const first = Math.floor(Math.random() * (count - KEYS_OF_READ))
    return Array.from({ length: KEYS_OF_READ }, (_, at) => keyOf('key', first + at))
  }
  function check(text: string | undefined) {
    if (text?.length !== bytes) throw new Error('a read has returned a wrong value')
  }
  async function fill(family: string, write: (key: string, value: string) => unknown) {
    calls.exec?.('begin')
    for (let first = 0; first < count; first += FILL_BATCH)
      await Promise.all(Array.from({ length: Math.min(FILL_BATCH, count - first) }, (_, at) => write(keyOf(family, first + at), value())))
    calls.exec?.('commit')
  }
  const byName: Record<string, () => unknown> = {
    get: async () => check(await calls.get(any())),
    getMany: async () => check((await calls.getMany(neighbours()))[KEYS_OF_READ - 1]),
    range: async () => check((await calls.range(neighbours()))[KEYS_OF_READ - 1]),
    getWithTtl: async () => check(await calls.getWithTtl(any('expiring'))),
    put: () => calls.put(any(), value()),
    ttl: () => calls.ttl(any('expiring'), value()),
    touch: () => calls.touch(any('expiring')),
    append: () => calls.append(any('list'), nextId()),
    increment: () => calls.increment(any('count')),
    hit: () => calls.hit(any('window')),
    update: () => calls.update(any(), value()),
    transaction: () => calls.transaction([any(), any('other')], value()),
    lock: () => calls.lock(`lock/${nextId()}`),
    async create() {
      const key = `new/${nextId()}`
      await calls.create(key, value())
      await calls.delete(key)
    },
    async message() {
      const id = nextId()
      await Promise.all([new Promise((resolve) => awaited.set(id, resolve)), calls.publish(id + padding)])
      awaited.delete(id)
    },
  }
  /** @param names of the work that will run */
  async function prepare(names: readonly string[]) {
    if (names.length > 0) await fill('key', calls.put)
    if (names.some((name) => ['getWithTtl', 'ttl', 'touch'].includes(name))) await fill('expiring', calls.ttl)
  }
  return { byName, prepare }
}

const small = worksOf('small', 256, keyCount)
const large = worksOf('large', 16 * 1024, Math.max(2 * KEYS_OF_READ, Math.floor(keyCount / 64)))
const isLarge = (work: string) => work.endsWith('-large')
const baseOf = (work: string) => work.replace('-large', '')

await small.prepare(works.filter((work) => !isLarge(work)))
await large.prepare(works.filter(isLarge).map(baseOf))
if (works.map(baseOf).includes('message')) await calls.subscribe((text: string) => awaited.get(text.slice(0, ID_DIGITS))?.())
await serveTurns((work) => (isLarge(work) ? large : small).byName[baseOf(work)] ?? null)
