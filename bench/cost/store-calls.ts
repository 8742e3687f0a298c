/** The calls through `openStore`. In a cluster, they go to the members in rotation, so it does not matter which one leads. */
import { join } from 'node:path'
import type { Store } from 'balsa'
import { balsaOf, type Deployment, itemFor, KEYS, pickMembers, repeat, scattered, type Setting, VALUE } from './deployment.ts'
import type { WorkName } from './loads.ts'
import { page } from './page-calls.ts'

type Call = Deployment['call']
/** Writes what the call needs, and returns it. */
type Prepare = (stores: readonly Store[], setting: Setting) => Call | Promise<Call>

const HOUR_MS = 3_600_000
const KEY_NAMES = Array.from({ length: KEYS }, (_, at) => `key/${at}`)

const onKeys =
  (call: (store: Store, key: string) => Promise<unknown>) =>
  (stores: readonly Store[]): Call =>
  (number) =>
    call(itemFor(stores, number), itemFor(KEY_NAMES, scattered(number)))

const put = onKeys((store, key) => store.put(key, VALUE))
const ttl = onKeys((store, key) => store.put(key, VALUE, { ttlMs: HOUR_MS }))

const after =
  (fill: typeof put, prepare: typeof put): Prepare =>
  async (stores) => {
    await repeat(fill(stores), 500, KEYS)
    return prepare(stores)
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

/** A call lasts until the one subscriber has the message. */
async function message(stores: readonly Store[]): Promise<Call> {
  const arrived = arrivals()
  const channels = stores.map((store) => store.channel<{ number: number; text: string }>('messages'))
  const messages = await itemFor(channels, 0).subscribe()
  void (async () => {
    for await (const { number } of messages) arrived.report(number)
  })()
  return (number) => Promise.all([arrived.of(number), itemFor(channels, number).publish({ number, text: VALUE })])
}

/** A call adds a job, and lasts until a handler runs it. Each member has a worker. */
function job(stores: readonly Store[], { callers }: Setting): Call {
  const arrived = arrivals()
  const queues = stores.map((store) => store.queue<{ number: number; text: string }>('jobs'))
  for (const queue of queues) queue.work(({ data }) => arrived.report(data.number), { concurrency: callers })
  return (number) => Promise.all([arrived.of(number), itemFor(queues, number).add({ number, text: VALUE })])
}

const CALLS: Partial<Record<WorkName, Prepare>> = {
  put,
  ttl,
  hit: onKeys((store, key) => store.increment(key, 1, { windowMs: HOUR_MS })),
  touch: after(
    ttl,
    onKeys((store, key) => store.touch(key, HOUR_MS)),
  ),
  get: after(
    put,
    onKeys((store, key) => store.get(key)),
  ),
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
  return Promise.all(Object.keys(members).map(open))
}

export async function deployStore(setting: Setting): Promise<Deployment> {
  const prepare = CALLS[setting.work]
  if (prepare === undefined) throw new Error(`${setting.work} is not a call of a store`)
  return { call: await prepare(await openStores(setting), setting), pids: [process.pid] }
}
