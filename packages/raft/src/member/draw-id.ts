import type { Random } from '../ports/clock.js'

/** Returns a random id of 12 hex digits, with no leading zero, which etcdctl would drop. One draw may have only 32 bits, so it uses two. */
export const drawId = (random: Random): number =>
  Math.floor((1 + 15 * random.next()) * 2 ** 20) * 2 ** 24 + Math.floor(random.next() * 2 ** 24)
