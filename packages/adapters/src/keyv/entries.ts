import type { KeyValue, Namespace, PutOptions } from '@balsa/kv'
import type { Area } from './layout.js'

export const CONCURRENT_CALLS = 64

/** Like `Promise.all` over `items`, without exceeding the store's limit on pending calls. */
export async function inBatches<Item, Result>(items: readonly Item[], call: (item: Item) => Promise<Result>): Promise<Result[]> {
  const results: Result[] = []
  for (let at = 0; at < items.length; at += CONCURRENT_CALLS)
    results.push(...(await Promise.all(items.slice(at, at + CONCURRENT_CALLS).map(call))))
  return results
}

const accepts = (area: Area, key: string): boolean => area.accepts?.(key) ?? true
const newer = (a: KeyValue | null, b: KeyValue | null): KeyValue | null => ((b?.modRevision ?? 0) > (a?.modRevision ?? 0) ? b : a)

/** The entries of one Keyv namespace. If a key exists in several storage areas, the latest write wins. */
export class Entries {
  readonly #store: Namespace
  readonly #areas: readonly Area[]

  constructor(store: Namespace, areas: readonly Area[]) {
    this.#store = store
    this.#areas = areas
  }

  async get(keys: readonly string[]): Promise<(KeyValue | null)[]> {
    const places = keys.map((key) => this.#placesOf(key))
    const found = await this.#read(places.flat())
    let end = 0
    return places.map(({ length }) => found.slice(end, (end += length)).reduce(newer, null))
  }

  /** Writes an entry and deletes its copies in other areas, which would otherwise reappear when the new entry expires. */
  async put(key: string, value: string, options: PutOptions): Promise<void> {
    const [place = '', ...others] = this.#placesOf(key)
    const [, copies] = await Promise.all([this.#store.put(place, value, options), this.#read(others)])
    for (const copy of copies) if (copy !== null) await this.#store.delete(copy.key)
  }

  async delete(key: string): Promise<boolean> {
    const { results } = await this.#store.transaction({ success: this.#placesOf(key).map((place) => ({ type: 'delete', key: place })) })
    return results.some((result) => result.type === 'delete' && result.count > 0)
  }

  async clear(): Promise<void> {
    for (const area of this.#ownAreas) {
      if (area.accepts === undefined) {
        await this.#store.delete({ prefix: area.prefix })
        continue
      }
      const places: Uint8Array[] = []
      for await (const [, entry] of this.#scan(area, { keysOnly: true })) places.push(entry.key)
      await inBatches(places, (place) => this.#store.delete(place))
    }
  }

  /** Lists each entry once. Areas of older layouts come first: they are usually empty, so few keys need a second read or de-duplication. */
  async *list(): AsyncGenerator<[string, string], void> {
    const listed = new Set<string>()
    for (const area of this.#ownAreas.toReversed()) {
      for await (const [key, entry] of this.#scan(area, { keysOnly: false })) {
        if (listed.has(key)) continue
        const isOlderLayout = this.#placesOf(key)[0] !== area.prefix + key
        if (isOlderLayout) listed.add(key)
        const [latest = null] = isOlderLayout ? await this.get([key]) : [entry]
        if (latest !== null) yield [key, latest.text()]
      }
    }
  }

  get #ownAreas(): readonly Area[] {
    return this.#areas.filter((area) => area.isAmbiguous !== true)
  }

  #placesOf(key: string): string[] {
    // Keyv may pass a number as the key, so convert it to a string.
    return this.#areas.filter((area) => accepts(area, String(key))).map(({ prefix }) => prefix + key)
  }

  async #read(places: readonly string[]): Promise<(KeyValue | null)[]> {
    return places.length > 1 ? this.#store.getMany(places) : Promise.all(places.map((place) => this.#store.get(place)))
  }

  async *#scan(area: Area, options: { readonly keysOnly: boolean }): AsyncGenerator<[string, KeyValue], void> {
    for await (const entry of this.#store.entries({ prefix: area.prefix }, options)) {
      const key = entry.keyText().slice(area.prefix.length)
      if (accepts(area, key)) yield [key, entry]
    }
  }
}
