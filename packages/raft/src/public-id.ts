/**
 * Ids have up to 52 bits, but etcdctl pads an id to 16 hexadecimal digits with spaces, which breaks scripts that parse the output of
 * `member add`. So a member that is added through etcd's API gets an id of 13 digits, and users see it with three zeros appended.
 */

/** The smallest id that is shown at full width. Release 0.1.0 made only smaller ones. */
export const FIRST_WIDE_ID: number = 2 ** 48

const isWide = (id: bigint): boolean => id >= FIRST_WIDE_ID && id < 16 * FIRST_WIDE_ID

/** The id as users and etcd's API see it. */
export function toPublicId(given: number | bigint): bigint {
  const id = BigInt(given)
  if (isWide(id)) return id << 12n
  // Map widened ids back, so that any 64-bit value survives the round trip: an alarm may name a member that does not exist.
  return id % 4096n === 0n && isWide(id >> 12n) ? id >> 12n : id
}

export const fromPublicId = (id: bigint): bigint => toPublicId(id)
