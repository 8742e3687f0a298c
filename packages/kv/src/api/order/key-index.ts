/** Finds the pending calls that have a key, or a key in a range. */
import { OrderedMap, RangeIndex } from '@balsa/machine/internal'
import type { Span } from './footprint.js'

type Range = Exclude<Span, string>

export interface Numbered {
  /** Rises in call order. */
  readonly id: number
}

/** If a range has this many pending keys, a search goes back through the items instead, because it will soon meet one of them. */
const MANY_KEYS = 32

export class KeyIndex<Item extends Numbered> {
  readonly #all: (Numbered & { readonly spans: readonly Span[] })[] = []
  /** The items of each key, in call order. A range also counts as its first key, so that a range which begins before it finds it. */
  readonly #keys = new OrderedMap<Item[]>()
  /** The items of each range, in call order, by the range's name and by the keys that it covers. */
  readonly #ranges = new Map<string, Item[]>()
  readonly #covering = new RangeIndex<Item[]>()

  get isEmpty(): boolean {
    return this.#all.length === 0
  }

  add(item: Item, spans: readonly Span[]): void {
    if (spans.length > 0) insertInto(this.#all, { id: item.id, spans })
    for (const span of spans) {
      append(this.#keys, startOf(span), item)
      if (typeof span === 'string') continue
      const items = append(this.#ranges, nameOf(span), item)
      if (items.length === 1) this.#covering.add(span, items)
    }
  }

  remove(item: Item, spans: readonly Span[]): void {
    if (spans.length > 0) removeFrom(this.#all, item)
    for (const span of spans) {
      drop(this.#keys, startOf(span), item)
      if (typeof span === 'string') continue
      const items = drop(this.#ranges, nameOf(span), item)
      if (items.length === 0) this.#covering.remove(span, items)
    }
  }

  /** The items of one key, in call order. */
  itemsOf(key: Span): readonly Item[] | undefined {
    return this.#keys.get(startOf(key))
  }

  /** Returns the latest item before `item` that overlaps the spans. `pick` chooses among the items of one key or range. */
  findBefore(item: Numbered, spans: readonly Span[], pick: typeof itemBefore<Item> = itemBefore): Item | undefined {
    const earlier = countBefore(this.#all, item.id)
    if (earlier === 0) return undefined
    let last: Item | undefined
    const visit = (items: readonly Item[] | undefined): boolean => {
      const found = items && pick(items, item)
      if (found !== undefined && (last === undefined || found.id > last.id)) last = found
      return found !== undefined
    }
    for (const span of spans) {
      if (this.#ranges.size > 0) this.#covering.find(startOf(span)).forEach(visit)
      if (typeof span === 'string') visit(this.#keys.get(span))
      else this.#visitRange(span, earlier, visit)
    }
    return last
  }

  /** Visits the keys in a range that the first `count` items have. It may stop when `visit` returns true. */
  #visitRange({ from, to }: Range, count: number, visit: (items: readonly Item[] | undefined) => boolean): void {
    const page = this.#keys.page(from, to, false, MANY_KEYS)
    if (page.length < MANY_KEYS) return page.forEach(({ value }) => visit(value))
    for (let at = count - 1; at >= 0; at--) {
      for (const span of this.#all[at]?.spans ?? []) {
        const key = startOf(span)
        if (from <= key && key < to && visit(this.#keys.get(key))) return
      }
    }
  }
}

const startOf = (span: Span): string => (typeof span === 'string' ? span : span.from)
const nameOf = ({ from, to }: Range): string => `${from.length} ${from}${to}`

type Lists<Item> = OrderedMap<Item[]> | Map<string, Item[]>

function append<Item extends Numbered>(lists: Lists<Item>, name: string, item: Item): Item[] {
  const items = lists.get(name) ?? []
  insertInto(items, item)
  if (items.length === 1) lists.set(name, items)
  return items
}

function drop<Item extends Numbered>(lists: Lists<Item>, name: string, item: Item): Item[] {
  const items = lists.get(name) ?? []
  removeFrom(items, item)
  if (items.length === 0) lists.delete(name)
  return items
}

/** How many of the items, which are in call order, have a lower id. */
export function countBefore(items: readonly Numbered[], id: number): number {
  let low = 0
  for (let high = items.length; low < high;) {
    const middle = (low + high) >>> 1
    if ((items[middle] as Numbered).id < id) low = middle + 1
    else high = middle
  }
  return low
}

export function itemBefore<Item extends Numbered>(items: readonly Item[], { id }: Numbered): Item | undefined {
  const count = countBefore(items, id)
  return count === 0 ? undefined : items[count - 1]
}

export const itemAfter = <Item extends Numbered>(items: readonly Item[], { id }: Item): Item | undefined =>
  items.at(countBefore(items, id + 1))

function insertInto<Item extends Numbered>(items: Item[], item: Item): void {
  if ((items.at(-1)?.id ?? 0) <= item.id) items.push(item)
  else items.splice(countBefore(items, item.id), 0, item)
}

export function latestOf<Item extends Numbered>(items: readonly (Item | undefined)[]): Item | undefined {
  let latest: Item | undefined
  for (const item of items) if (item !== undefined && item.id > (latest?.id ?? 0)) latest = item
  return latest
}

/** Returns false if the item is not among the items. */
export function removeFrom(items: Numbered[], item: Numbered): boolean {
  const at = countBefore(items, item.id)
  if (at === items.length || items[at]?.id !== item.id) return false
  // Unlike `shift`, `pop` keeps the memory of an array that it empties.
  if (at === items.length - 1) items.pop()
  else if (at === 0) items.shift()
  else items.splice(at, 1)
  return true
}
