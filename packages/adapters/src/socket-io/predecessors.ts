/**
 * Removes the key of a server that has crashed together with its member. Each server's key records which start of its member it belongs to.
 *
 * Instance A crashes, and restarts two seconds later. The key `instances/OLD` is still on its lease, so every request would await a dead
 * server. The new server sees that this key belongs to an earlier start of its own member, and revokes the lease.
 */
import type { Namespace } from '@balsa/kv'
import { adapterLinkOf } from '@balsa/kv/internal'
import type { Incarnation } from '@balsa/machine/internal'
import type { AdapterStore } from '../promised-store.js'
import { INSTANCES } from './messages.js'

/** Resolves to undefined for a client. The adapter's calls report a store that fails to open. */
export const incarnationOf = (store: Namespace | PromiseLike<Namespace>): Promise<Incarnation | undefined> =>
  Promise.resolve(store)
    .then((open) => adapterLinkOf(open)?.incarnation)
    .catch(() => undefined)

/** The value of a server's key: the id of its store's incarnation, or `true` if the store has none. */
export const registrationOf = (incarnation: Incarnation | undefined): string => JSON.stringify(incarnation?.id ?? true)

/** Ends the leases of the servers whose store is known to be closed. Such a lease expires if that fails. */
export async function removePredecessors(store: AdapterStore, incarnation: Incarnation): Promise<void> {
  for await (const entry of store.entries({ prefix: INSTANCES })) {
    const id = /^"(.*)"$/.exec(entry.text())?.[1]
    if (id !== undefined && (await incarnation.hasEnded(id))) await store.revokeLease(entry.lease).catch(() => undefined)
  }
}
