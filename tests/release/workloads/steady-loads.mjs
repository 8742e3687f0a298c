// @ts-check
/** Loads in which independent requests arrive at a steady rate, at one or more processes. Each request awaits all its calls. */
import assert from 'node:assert/strict'

/**
 * @typedef {import('@balsa/client').Client} Store
 * @typedef {<T>(call: Promise<T>) => Promise<T>} Step times one call of a request that makes several
 *
 * @typedef {object} Stream requests of one kind at one process
 * @property {string} name
 * @property {'bystander' | 'busy' | 'cause'} role A bystander must neither fail nor wait. A request on the busy key may wait, but must
 *   not fail. A cause may do both: it is an update that cannot win, a write behind that update, or a write to a full disk.
 * @property {number} perSecond
 * @property {boolean} [isRegular] whether a timer makes the requests. By default they arrive at random.
 * @property {number} [fromMs]
 * @property {(store: Store, id: string, step: Step) => Promise<unknown>} call
 *
 * @typedef {object} SteadyLoad
 * @property {string} name
 * @property {number[]} roundTripsMs one for each process
 * @property {number} seconds
 * @property {import('./virtual-store.mjs').Member} [member]
 * @property {(store: Store) => Promise<unknown>} [prepare]
 * @property {(process: number, random: import('@balsa/raft').SeededRandom) => Stream[]} streams
 * @property {(store: Store, busyRequests: number) => Promise<void>} [verify] checks the data, if no request on the busy key has failed
 */

const ttlMs = 60_000

/** @type {Record<string, Stream['call']>} */
const ON_OTHER_KEYS = {
  put: (store, id) => store.put(`other/${id}`, ''),
  get: (store, id) => store.get(`unwritten/${id}`),
  lock: async (store, id, step) => step((await step(store.lock(`lock/${id}`))).release()),
  lease: async (store, _, step) => step(store.revokeLease((await step(store.grantLease(ttlMs))).id)),
  job: (store, id) => store.queue('mail').add(id),
}

/** @param {number} perSecond @returns {Stream[]} */
const bystanders = (perSecond) => Object.entries(ON_OTHER_KEYS).map(([name, call]) => ({ name, role: 'bystander', perSecond, call }))

/** @param {Store} store */
const addOne = (store) => store.json(Number).update('busy', (sum = 0) => sum + 1)

/** @satisfies {Record<string, Stream['call']>} */
const ON_BUSY_KEY = {
  update: addOne,
  increment: (store) => store.increment('busy'),
  'update, then touch': (store) => addOne(store).then(() => store.touch('busy', ttlMs)),
  'update that reads a revision': (store) => store.update('busy', (entry) => `${entry?.version ?? 0}`),
  'updateMany that only reads the key': (store, id) => store.updateMany(['busy', `own/${id}`], () => [undefined, '']),
  'updateMany that appends to a list': (store, id) =>
    store.json(Number).updateMany(
      ['busy'],
      ([count = 0], keys) => {
        keys.add({ type: 'put', key: `items/${count}`, value: id, ttlMs })
        return [count + 1]
      },
      { ttlMs },
    ),
  'transaction that compares the key': (store, id) =>
    store.transaction({ compare: [{ key: 'busy', is: '>', version: 0 }], success: [{ type: 'put', key: `checked/${id}`, value: '' }] }),
  'get, then compareAndPut': async (store) =>
    store.compareAndPut('busy', { modRevision: (await store.get('busy'))?.modRevision ?? 0 }, '0'),
  reset: (store) => store.update('busy', () => '0'),
}
const KINDS = /** @type {(keyof typeof ON_BUSY_KEY)[]} */ (Object.keys(ON_BUSY_KEY))

/** @param {keyof typeof ON_BUSY_KEY} name @param {number} perSecond @param {Partial<Stream>} [more] @returns {Stream} */
const busy = (name, perSecond, more) => ({ name, role: 'busy', perSecond, call: ON_BUSY_KEY[name], ...more })

/** @type {NonNullable<SteadyLoad['verify']>} */
const countsEach = async (store, requests) => assert.equal(await store.json().get('busy'), requests)

/** @type {readonly SteadyLoad[]} */
const ONE_PROCESS = [
  {
    name: 'one process: updates and transactions read a key that nobody changes',
    roundTripsMs: [4],
    seconds: 2,
    prepare: (store) => store.put('busy', '0'),
    streams: () => [
      busy('updateMany that only reads the key', 200, { role: 'bystander' }),
      busy('transaction that compares the key', 200, { role: 'bystander' }),
      ...bystanders(10),
    ],
  },
  {
    name: 'one process: updates and compareAndPut',
    roundTripsMs: [4],
    seconds: 2,
    streams: () => [busy('update', 350), busy('get, then compareAndPut', 350), ...bystanders(10)],
  },
  {
    name: 'one process: updates and touches',
    roundTripsMs: [4],
    seconds: 2,
    streams: () => [busy('update, then touch', 500), ...bystanders(10)],
    verify: countsEach,
  },
  {
    name: 'one process: a full disk',
    roundTripsMs: [4],
    seconds: 12,
    member: { diskBytes: 6 * 2 ** 20 },
    async prepare(store) {
      const fill = async () => {
        for (let at = 0; ; at++) await store.put(`filler/${at}`, new Uint8Array(2 ** 17))
      }
      await assert.rejects(fill, /NO_SPACE/)
    },
    // For the first seconds, a refused write is retried in case another member takes over.
    streams: () => [
      { name: 'put', role: 'cause', perSecond: 1, isRegular: true, call: (store, id) => store.put(`items/${id}`, '') },
      { name: 'update', role: 'cause', perSecond: 1, call: (store, id) => store.update(`items/updated/${id}`, () => '') },
      { name: 'listing', role: 'bystander', perSecond: 5, fromMs: 4000, call: (store) => store.range({ prefix: 'items/' }) },
      ...bystanders(5).filter(({ name }) => name === 'get'),
    ],
  },
]

/** @type {readonly SteadyLoad[]} */
const COMPETING = [
  {
    name: 'competing: an update keeps losing to the increments of three processes',
    roundTripsMs: [10, 10, 10],
    seconds: 4,
    streams: (process) => [
      busy('increment', 100, { isRegular: true, role: process === 0 ? 'cause' : 'busy' }),
      ...(process === 0 ? [busy('reset', 1, { isRegular: true, role: 'cause' })] : []),
      ...bystanders(5),
    ],
  },
  {
    name: 'competing: a near and a distant process append to a list',
    roundTripsMs: [1, 9],
    seconds: 15,
    streams: () => [busy('updateMany that appends to a list', 100, { isRegular: true }), ...bystanders(1)],
    verify: countsEach,
  },
  {
    name: 'competing: three processes update a counter',
    roundTripsMs: [2, 4, 12],
    seconds: 12,
    streams: () => [busy('update', 100), ...bystanders(1)],
    verify: countsEach,
  },
  ...[15, 60].map((rate) => ({
    name: `competing: three processes make calls that the seed chooses, up to ${rate} of a kind each second`,
    roundTripsMs: [4, 4, 8],
    seconds: 3,
    /** @type {SteadyLoad['streams']} */
    streams: (_, random) => [
      ...KINDS.filter((kind) => kind === 'update' || random.bool()).map((kind) => busy(kind, 1 + random.int(rate))),
      ...bystanders(5),
    ],
  })),
]

export const STEADY_LOADS = [...ONE_PROCESS, ...COMPETING]
