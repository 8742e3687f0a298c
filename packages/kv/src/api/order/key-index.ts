/** Finds the pending calls that have a key, or a key in a range. */
import { OrderedMap } from '../../backend/ordered-map.js'
import type { Span } from './footprint.js'

type Range = Exclude<Span, string>

interface Numbered {
  /** Rises in call order. */
  readonly id: number
}

export class KeyIndex<Item extends Numbered> {
  /** The items of each key, in call order. */
  readonly #keys = new OrderedMap<Item[]>()
  /** Few calls have a range, so a search visits them all. */
  readonly #ranges = new Map<string, Range & { readonly items: Item[] }>()

  get isEmpty(): boolean {
    return this.#keys.size === 0 && this.#ranges.size === 0
  }

  /** Items must be added in call order. */
  add(item: Item, spans: readonly Span[]): void {
    for (const span of spans) {
      const items = this.itemsOf(span)
      if (items !== undefined) items.push(item)
      else if (typeof span === 'string') this.#keys.set(span, [item])
      else this.#ranges.set(nameOf(span), { ...span, items: [item] })
    }
  }

  remove(item: Item, spans: readonly Span[]): void {
    for (const span of spans) {
      const items = this.itemsOf(span) ?? []
      if (items.length > 1) removeFrom(items, item)
      else if (typeof span === 'string') this.#keys.delete(span)
      else this.#ranges.delete(nameOf(span))
    }
  }

  /** The items that were added with exactly this span, in call order. */
  itemsOf(span: Span): Item[] | undefined {
    return typeof span === 'string' ? this.#keys.get(span) : this.#ranges.get(nameOf(span))?.items
  }

  /** Returns the latest item before `item` that overlaps the spans. `pick` finds it among the items of one key or range. */
  lastBefore(item: Item, spans: readonly Span[], pick: typeof itemBefore<Item> = itemBefore): Item | undefined {
    if (this.isEmpty) return undefined
    let last: Item | undefined
    const visit = (items: readonly Item[] | undefined): void => {
      const found = items && pick(items, item)
      if (found !== undefined && (last === undefined || found.id > last.id)) last = found
    }
    for (const span of spans) {
      if (typeof span === 'string') visit(this.#keys.get(span))
      else for (const { value } of this.#keys.page(span.from, span.to, false, Number.POSITIVE_INFINITY)) visit(value)
      for (const range of this.#ranges.values()) if (overlaps(range, span)) visit(range.items)
    }
    return last
  }
}

const nameOf = ({ from, to }: Range): string => `${from.length} ${from}${to}`

const overlaps = ({ from, to }: Range, span: Span): boolean =>
  typeof span === 'string' ? from <= span && span < to : from < span.to && span.from < to

/** How many of the items, which are in call order, have a lower id. */
function countBefore(items: readonly Numbered[], id: number): number {
  let [low, high] = [0, items.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((items[middle] as Numbered).id < id) low = middle + 1
    else high = middle
  }
  return low
}

export function itemBefore<Item extends Numbered>(items: readonly Item[], { id }: Item): Item | undefined {
  const count = countBefore(items, id)
  return count === 0 ? undefined : items[count - 1]
}

export const itemAfter = <Item extends Numbered>(items: readonly Item[], { id }: Item): Item | undefined =>
  items.at(countBefore(items, id + 1))

/** Returns false if the item is not among the items. */
export function removeFrom<Item extends Numbered>(items: Item[], item: Item): boolean {
  const at = countBefore(items, item.id)
  if (items.at(at) !== item) return false
  if (at === 0) items.shift()
  else items.splice(at, 1)
  return true
}
