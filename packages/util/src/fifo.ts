/** The array is compacted once this many slots at its start are unused, and they are more than half of it. */
const COMPACT_ABOVE = 1024

/** A first-in, first-out queue. A plain array is too slow: above about ten thousand items, each `shift` moves all the others. */
export class Fifo<Item extends object> {
  #items: (Item | undefined)[] = []
  #head = 0
  #tail = 0

  get length(): number {
    return this.#tail - this.#head
  }

  get first(): Item | undefined {
    return this.#items[this.#head]
  }

  push(item: Item): void {
    this.#items[this.#tail++] = item
  }

  shift(): Item | undefined {
    const item = this.#items[this.#head]
    if (item === undefined) return undefined
    // Release the item now. A queue that is rarely empty would otherwise retain a thousand of them until it is compacted.
    this.#items[this.#head] = undefined
    this.#head += 1
    // Keep a small array, or a queue that holds one item at a time would allocate a new one for each.
    if (this.#head === this.#tail && this.#tail < COMPACT_ABOVE) this.#head = this.#tail = 0
    else if (this.#head >= COMPACT_ABOVE && this.#head * 2 > this.#tail) {
      this.#items = this.#items.slice(this.#head, this.#tail)
      this.#tail -= this.#head
      this.#head = 0
    }
    return item
  }

  clear(): void {
    this.#items = []
    this.#head = this.#tail = 0
  }
}
