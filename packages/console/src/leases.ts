/** A lease and its attached keys. Locks, elections and presence are built on leases. */
import type { Gateway } from './gateway.js'
import { isDenied } from './refusal.js'

export interface Lease {
  /** The id in hexadecimal, as `balsactl` shows it. */
  readonly id: string
  /** The time until the lease expires unless it is renewed. */
  readonly leftSeconds: number
  readonly grantedSeconds: number
  /** Null if the user may not read all of the keys. */
  readonly keys: readonly Uint8Array[] | null
}

export interface LeasePage {
  readonly leases: readonly Lease[]
  /** The total number of leases, including those not listed. */
  readonly total: number
  /** The id with which the next page begins; null on the last page. */
  readonly next: string | null
}

const ID_DIGITS = 16

/** Converts the gateway's decimal lease id to hexadecimal. */
export const leaseId = (ID: string): string => BigInt.asUintN(64, BigInt(ID)).toString(16).padStart(ID_DIGITS, '0')

/** Reads `limit` leases in the order of their ids, starting at `from`. Omits any that have just expired. */
export async function readLeases(gateway: Gateway, limit: number, from = ''): Promise<LeasePage> {
  const { leases = [] } = await gateway.call<{ leases?: readonly { ID: string }[] }>('v3/lease/leases', {})
  const ids = leases.map(({ ID }) => leaseId(ID)).filter((id) => id >= from)
  ids.sort()
  const found = await Promise.all(ids.slice(0, limit).map((id) => readLease(gateway, id)))
  return { leases: found.filter((lease) => lease !== null), total: leases.length, next: ids[limit] ?? null }
}

/** Returns null if the lease has ended. */
export async function readLease(gateway: Gateway, id: string): Promise<Lease | null> {
  interface TimeToLive {
    readonly TTL?: string
    readonly grantedTTL?: string
    readonly keys?: readonly string[]
  }
  const ask = (keys: boolean): Promise<TimeToLive> => gateway.call('v3/lease/timetolive', { ID: wireId(id), keys })
  // If the user may not read a lease's keys, show the lease without them instead of failing the whole list.
  const hidden = (error: unknown): null => {
    if (isDenied(error)) return null
    throw error
  }
  const full = await ask(true).catch(hidden)
  const { TTL = '0', grantedTTL = '0' } = full ?? (await ask(false))
  if (Number(TTL) < 0) return null
  const keys = full === null ? null : (full.keys ?? []).map((key) => Uint8Array.fromBase64(key))
  return { id, leftSeconds: Number(TTL), grantedSeconds: Number(grantedTTL), keys }
}

const wireId = (id: string): string => BigInt.asIntN(64, BigInt(`0x${id}`)).toString()

/** The whole seconds until the lease and its keys expire, or null if that has happened. */
export async function secondsLeft(gateway: Gateway, id: string): Promise<number | null> {
  const { TTL = '0' } = await gateway.call<{ readonly TTL?: string }>('v3/lease/timetolive', { ID: wireId(id) })
  return Number(TTL) < 0 ? null : Number(TTL)
}

/** Revokes the lease, which deletes its keys. */
export async function revokeLease(gateway: Gateway, id: string): Promise<void> {
  await gateway.call('v3/lease/revoke', { ID: wireId(id) })
}
