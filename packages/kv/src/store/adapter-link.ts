/** What an adapter needs of a store beyond its API: to measure time as the store does, and to finish its work before the store closes. */
import type { Incarnation } from '@balsa/machine/internal'

/** Runs while the store is still open. `close()` waits for it, so it must limit its own time. */
export type CloseTask = () => Promise<unknown>

export interface StoreTiming {
  /** The deadline of a call that names none. */
  readonly deadlineMs: number
  /** A monotonic clock in ms that keeps pace with the expiry of keys, also while the machine is suspended. */
  now(): number
}

export interface AdapterLink extends StoreTiming {
  /** The tasks that `close()` runs first. */
  readonly closeTasks: Set<CloseTask>
  /** The whole prefix of a namespace. */
  readonly prefix?: Uint8Array
  /** Undefined for a client. */
  readonly incarnation?: Incarnation | undefined
}

/** A registered symbol, because an application's bundler may give the store and an adapter separate copies of this module. */
const LINK = Symbol.for('balsa.adapterLink')

/** Makes `link` available to `adapterLinkOf`, on a store or one of its namespaces. */
export const withAdapterLink = <View extends object>(view: View, link: AdapterLink | undefined): View =>
  Object.defineProperty(view, LINK, { value: link })

/** Returns undefined if `view` is not one of Balsa's stores or namespaces. */
export const adapterLinkOf = (view: object): AdapterLink | undefined => (view as { [LINK]?: AdapterLink })[LINK]
