/** A server's key names the opening of its store, so that a restarted member need not wait for the lease of its own crashed server. */
import type { Namespace } from '@balsa/kv'
import { adapterLinkOf, type Incarnation } from '@balsa/kv/internal'
import type { AdapterStore } from '../promised-store.js'
import { INSTANCES } from './messages.js'

/** Resolves to undefined for a client. The adapter's calls report a store that fails to open. */
export const incarnationOf = (store: Namespace | PromiseLike<Namespace>): Promise<Incarnation | undefined> =>
  Promise.resolve(store)
    .then((open) => adapterLinkOf(open)?.incarnation)
    .catch(() => undefined)

/** The value of a server's key. Servers of 0.7.0 write `true`, and read no value. */
export const registrationOf = (incarnation: Incarnation | undefined): string => JSON.stringify(incarnation?.id ?? true)

/** Ends the leases of the servers whose store is known to be closed. Such a lease expires if that fails. */
export async function removePredecessors(store: AdapterStore, incarnation: Incarnation): Promise<void> {
  for await (const entry of store.entries({ prefix: INSTANCES })) {
    const id = /^"(.*)"$/.exec(entry.text())?.[1]
    if (id !== undefined && (await incarnation.hasEnded(id))) await store.revokeLease(entry.lease).catch(() => undefined)
  }
}
