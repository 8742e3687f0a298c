/**
 * Lets Socket.IO servers of 0.6.0 find this one. They expect a key for each namespace of each server, and a message when it closes. Such
 * keys are written only while one of those servers runs. They are on this server's lease, so they need no renewal.
 */
import { digestOf } from '../adapter-store.js'
import type { AdapterStore } from '../promised-store.js'
import { encodeCommand, TYPE } from '../socket-io/messages.js'
import type { Outbox } from '../socket-io/outbox.js'

export const LISTINGS = 'servers/'
/** The value that 0.6.0 writes. It reads only the keys. */
export const OLD_SERVER = 'true'
const NEW_SERVER = 'false'

export class SocketListing {
  readonly #store: AdapterStore
  readonly #outbox: Outbox
  readonly #uid: string
  /** The lease under which each namespace is listed. */
  readonly #leases = new Map<string, bigint>()

  constructor(store: AdapterStore, outbox: Outbox, uid: string) {
    this.#store = store
    this.#outbox = outbox
    this.#uid = uid
  }

  has(namespace: string): boolean {
    return this.#leases.has(namespace)
  }

  /** Lists the namespaces that lack a key on this lease. The caller repeats this at each heartbeat, which makes up for a failed write. */
  add(namespaces: Iterable<string>, lease: bigint): void {
    for (const namespace of namespaces) {
      if (this.#leases.get(namespace) === lease) continue
      this.#leases.set(namespace, lease)
      this.#outbox
        .add(() => this.#store.put(this.#keyOf(namespace), NEW_SERVER, { lease }))
        .catch(() => this.has(namespace) && this.#leases.set(namespace, 0n))
    }
  }

  delete(namespace: string): void {
    if (!this.#leases.delete(namespace)) return
    // If these fail, the key ends with the lease.
    void Promise.allSettled([
      this.#outbox.add(() => this.#store.delete(this.#keyOf(namespace))),
      this.#outbox.publish(encodeCommand({ type: TYPE.namespaceClosed, data: {}, nsp: namespace, uid: this.#uid })),
    ])
  }

  #keyOf(namespace: string): string {
    return `${LISTINGS}${digestOf(namespace)}/${this.#uid}`
  }
}
