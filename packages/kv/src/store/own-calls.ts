import { ownCall } from '@balsa/raft/internal'
import type { KeyValueStore } from '../api/key-value-store.js'

/**
 * The store as Balsa's libraries and the steps of a call use it. Such calls are not traced: most serve several callers or none, so they
 * would have no parent. Methods are looked up at each call, because the host guards them after the store has been constructed.
 */
export function ownCallsOf(store: KeyValueStore): KeyValueStore {
  const own = <Name extends keyof KeyValueStore>(name: Name) =>
    ((...args: unknown[]) => ownCall(store, store[name], args)) as KeyValueStore[Name]
  return {
    get: own('get'),
    range: own('range'),
    entries: own('entries'),
    put: own('put'),
    append: own('append'),
    delete: own('delete'),
    compareAndPut: own('compareAndPut'),
    transaction: own('transaction'),
    compact: own('compact'),
    grantLease: own('grantLease'),
    revokeLease: own('revokeLease'),
    keepLeaseAlive: own('keepLeaseAlive'),
    leaseInfo: own('leaseInfo'),
    leases: own('leases'),
    watch: own('watch'),
    lease: own('lease'),
    lock: own('lock'),
    election: own('election'),
    lead: own('lead'),
    close: own('close'),
    [Symbol.asyncDispose]: own(Symbol.asyncDispose),
  }
}
