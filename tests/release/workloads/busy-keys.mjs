// @ts-check
/** Loads in which several processes update one key. `measure-busy.mjs` runs them. */

/**
 * @typedef {import('@balsa/kv').Store} Store
 * @typedef {(store: Store, id: string) => Promise<unknown>} Change  makes one call, which adds 1 to the field `n` of the key `k`
 *
 * @typedef {object} BusyLoad
 * @property {string} name
 * @property {number} members
 * @property {number[]} roundTripsMs  one for each process; the processes are spread over the members
 * @property {number | 'loop'} rate  the calls a second of each process, or one call after another
 * @property {Change} change
 * @property {number} runMs
 */

/** @param {Store} store @returns {import('@balsa/kv').JsonStore<{ n: number, ids?: string[] }>} */
export const jsonOf = (store) => store.json()

/** @satisfies {Record<string, Change>} */
const CHANGES = {
  'the same change': (store) => jsonOf(store).update('k', ({ n } = { n: 0 }) => ({ n: n + 1 })),
  'different changes': (store, id) =>
    jsonOf(store).update('k', ({ n, ids = [] } = { n: 0 }) => ({ n: n + 1, ids: [...ids, id].slice(-20) })),
}
const CHANGE_NAMES = /** @type {(keyof typeof CHANGES)[]} */ (Object.keys(CHANGES))
const ROUND_TRIPS_MS = [
  [0.2, 2],
  [0.2, 40],
  [0.2, 2, 40],
  [0.2, 0.2, 0.2, 2, 2, 2, 40, 40],
]
/** @type {BusyLoad['rate'][]} */
const RATES = [20, 100, 500, 'loop']

/** @param {number} members @param {number[]} roundTripsMs @param {BusyLoad['rate']} rate @param {keyof typeof CHANGES} change */
export function busyLoad(members, roundTripsMs, rate, change = 'different changes') {
  const pace = rate === 'loop' ? 'in loops' : `${rate} a second`
  const name = `busy key: ${members === 1 ? 'one member' : `${members} members`}, ${roundTripsMs.join('/')} ms, ${pace}, ${change}`
  return { name, members, roundTripsMs, rate, change: CHANGES[change], runMs: 4000 }
}

/** 32 loads on one member, and the same on three. */
export const BUSY_MATRIX = [1, 3].flatMap((members) =>
  ROUND_TRIPS_MS.flatMap((trips) => RATES.flatMap((rate) => CHANGE_NAMES.map((change) => busyLoad(members, trips, rate, change)))),
)

export const TWO_LOOPS = [1, 3].map((members) => busyLoad(members, [0.2, 2], 'loop'))
export const UNCONTENDED = [1, 3].map((members) => ({ ...busyLoad(members, [2], 'loop'), runMs: 500 }))
/** Light enough that a process can win without a reservation. */
export const MIXED_RELEASES = { ...busyLoad(3, [0.2, 2, 10], 40), runMs: 1000 }

export const BUSY_LOADS = [...BUSY_MATRIX, ...UNCONTENDED, MIXED_RELEASES]
