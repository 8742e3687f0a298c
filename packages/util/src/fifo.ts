/** The array is compacted once this many slots at its start are unused, and they are more than half of it. */
const COMPACT_ABOVE = 1024

/** A first-in, first-out queue. A plain array is too slow: above about ten thousand items, each `shift` moves all the others. */
export class Fifo<Item extends object> {
  #items: (Item | undefined)[] = []
  #head = 0

  get length(): number {
    return this.#items.length - this.#head
  }

  get first(): Item | undefined {
    return this.#items[this.#head]
  }

  push(item: Item): void {
    this.#items.push(item)
  }

  shift(): Item | undefined {
    const item = this.#items[this.#head]
    if (item === undefined) return undefined
    // Release the item now. A queue that is rarely empty would otherwise retain a thousand of them until it is compacted.
    this.#items[this.#head] = undefined
    this.#head += 1
    if (this.#head === this.#items.length) this.clear()
    else if (this.#head >= COMPACT_ABOVE && this.#head * 2 > this.#items.length) {
      this.#items = this.#items.slice(this.#head)
      this.#head = 0
    }
    return item
  }

  clear(): void {
    this.#items = []
    this.#head = 0
  }
}
