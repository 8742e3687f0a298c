/** The calls through `openStore`. In a cluster, they go to the members in rotation. */
import { join } from 'node:path'
import type { Store } from 'balsa'
import { balsaOf, type Call, type Deployment, itemFor, LEADER, pickMembers, repeat, scattered, type Setting, VALUE } from './deployment.ts'
import { type Load, type WorkName } from './loads.ts'
import { page } from './page-calls.ts'

type Prepare = (stores: readonly Store[], load: Load & Setting) => Call | Promise<Call>

const HOUR_MS = 3_600_000

type KeyCall = (store: Store, key: string) => Promise<unknown>

const put: KeyCall = (store, key) => store.put(key, VALUE)
const ttl: KeyCall = (store, key) => store.put(key, VALUE, { ttlMs: HOUR_MS })

/** Each work has keys of its own. `fill` is called on each of them first. */
const onKeys =
  (call: KeyCall, fill?: KeyCall): Prepare =>
  async (stores, { work, keys: count }) => {
    const keys = Array.from({ length: count }, (_, at) => `${work}/${at}`)
    if (fill !== undefined) await repeat((at) => fill(itemFor(stores, 0), itemFor(keys, at)), count, count)
    return (number) => call(itemFor(stores, number), itemFor(keys, scattered(number, count)))
  }

/** Lets a call wait until its message or job has arrived. */
function arrivals() {
  const waiting = new Map<number, (value: unknown) => void>()
  return {
    of: (number: number) => new Promise((resolve) => waiting.set(number, resolve)),
    report(number: number) {
      waiting.get(number)?.(null)
      waiting.delete(number)
    },
  }
}

/** A call lasts until the one subscriber, at the leader, has the message. */
async function message(stores: readonly Store[], load: Load): Promise<Call> {
  const arrived = arrivals()
  const channels = stores.map((store) => store.channel<{ number: number; text: string }>(`messages-${load.callers}`))
  const messages = await itemFor(channels, 0).subscribe()
  void (async () => {
    for await (const { number } of messages) arrived.report(number)
  })()
  return (number) => Promise.all([arrived.of(number), itemFor(channels, number).publish({ number, text: VALUE })])
}

/** A call adds a job, and lasts until a handler runs it. Each member has a worker. */
function job(stores: readonly Store[], load: Load): Call {
  const arrived = arrivals()
  const queues = stores.map((store) => store.queue<{ number: number; text: string }>(`jobs-${load.callers}`))
  for (const queue of queues) queue.work(({ data }) => arrived.report(data.number), { concurrency: load.callers })
  return (number) => Promise.all([arrived.of(number), itemFor(queues, number).add({ number, text: VALUE })])
}

const CALLS: Partial<Record<WorkName, Prepare>> = {
  put: onKeys(put),
  ttl: onKeys(ttl),
  hit: onKeys((store, key) => store.increment(key, 1, { windowMs: HOUR_MS })),
  touch: onKeys((store, key) => store.touch(key, HOUR_MS), ttl),
  get: onKeys((store, key) => store.get(key), put),
  message,
  lock: onKeys(async (store, key) => (await store.lock(key, { ttlMs: 10_000 })).release()),
  job,
  page,
}

async function openStores({ from, directory, members: count, isOneThread }: Setting): Promise<Store[]> {
  const { openStore } = balsaOf(from)
  if (count === 1) return [await openStore({ dataDir: directory })]
  const members = await pickMembers(count)
  const open = (id: string) => openStore({ id, members, dataDir: join(directory, id), insecure: true, worker: !isOneThread })
  const stores = await Promise.all(Object.keys(members).map(open))
  const first = itemFor(stores, 0)
  if ((await first.status()).leader !== LEADER) await first.transferLeadership(LEADER)
  return stores
}

export async function deployStore(setting: Setting): Promise<Deployment> {
  const stores = await openStores(setting)
  return {
    pids: [process.pid],
    prepare(load) {
      const prepare = CALLS[load.work]
      if (prepare === undefined) throw new Error(`${load.work} is not a call of a store`)
      return prepare(stores, { ...setting, ...load })
    },
  }
}
