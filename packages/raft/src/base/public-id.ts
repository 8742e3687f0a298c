/**
 * Converts between internal ids and the ids that users see. Ids have up to 52 bits, or 13 hexadecimal digits. etcdctl pads an id to 16
 * digits with spaces, which breaks scripts that parse `member add`. So a member added through etcd's API gets an id of exactly 13 digits,
 * and users see it with three zeros appended.
 */

/** The smallest id that is shown at full width. Release 0.1.0 made only smaller ones. */
export const FIRST_WIDE_ID: number = 2 ** 48

const isWide = (id: bigint): boolean => id >= FIRST_WIDE_ID && id < 16 * FIRST_WIDE_ID

/** The id as users and etcd's API see it. */
export function toPublicId(given: number | bigint): bigint {
  const id = BigInt(given)
  if (isWide(id)) return id << 12n
  // An internal id that looks like a widened one is shown narrowed. Any 64-bit value then survives the round trip, which alarms need: they
  // may name a member that does not exist.
  return id % 4096n === 0n && isWide(id >> 12n) ? id >> 12n : id
}

export const fromPublicId = (id: bigint): bigint => toPublicId(id)
