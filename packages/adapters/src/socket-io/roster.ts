/** Which servers exist, according to their keys. */
import { LISTINGS, OLD_SERVER } from '../legacy/socket-listing.js'
import { digestOf } from '../adapter-store.js'
import type { AdapterStore } from '../promised-store.js'
import { INSTANCES } from './messages.js'

/** Splits a key into its folder and the id of its server. */
function partsOf(key: string): [folder: string, uid: string] {
  const at = key.lastIndexOf('/') + 1
  return [key.slice(0, at), key.slice(at)]
}

export const isRosterKey = (key: string): boolean => key.startsWith(INSTANCES) || key.startsWith(LISTINGS)

export class Roster {
  /** The ids in INSTANCES, and in the folder of each namespace that a server of 0.6.0 has. No set is empty. */
  readonly #folders = new Map<string, Set<string>>()

  static async read(store: AdapterStore): Promise<Roster> {
    const roster = new Roster()
    for (const prefix of [INSTANCES, LISTINGS])
      for await (const entry of store.entries({ prefix })) roster.put(entry.keyText(), entry.text())
    return roster
  }

  get hasOldServers(): boolean {
    return this.#folders.size > (this.#folders.has(INSTANCES) ? 1 : 0)
  }

  put(key: string, value: string): void {
    const [folder, uid] = partsOf(key)
    if (folder === INSTANCES || value === OLD_SERVER) this.#folders.set(folder, (this.#folders.get(folder) ?? new Set<string>()).add(uid))
  }

  /** Returns the id of the server that is gone with this key, or null. */
  delete(key: string): string | null {
    const [folder, uid] = partsOf(key)
    const servers = this.#folders.get(folder)
    if (servers?.delete(uid) !== true) return null
    if (servers.size === 0) this.#folders.delete(folder)
    return uid
  }

  /** The servers that respond when `requester` makes a request in the namespace. */
  respondersTo(requester: string, namespace: string): string[] {
    const folders = [INSTANCES, `${LISTINGS}${digestOf(namespace)}/`]
    return folders.flatMap((folder) => [...(this.#folders.get(folder) ?? [])]).filter((uid) => uid !== requester)
  }
}
