/** The size of an entry in addition to its name and value (RFC 7541 4.1). */
export const ENTRY_OVERHEAD = 32

/** The dynamic table (RFC 7541 2.3.2). The newest entry has index 0, and the oldest is evicted first. Each direction has its own. */
export class DynamicTable {
  /** Increases with every change, so that cached results can be checked against it. */
  version = 0
  #names: string[] = []
  #values: string[] = []
  /** Entries before this position have been evicted. */
  #first = 0
  #size = 0
  #maxSize: number

  constructor(maxSize: number) {
    this.#maxSize = maxSize
  }

  get count(): number {
    return this.#names.length - this.#first
  }

  /** Sum of the sizes of all entries, overhead included. */
  get size(): number {
    return this.#size
  }

  get maxSize(): number {
    return this.#maxSize
  }

  /** `index` must be below `count`. */
  name(index: number): string {
    return this.#names[this.#names.length - 1 - index] as string
  }

  value(index: number): string {
    return this.#values[this.#values.length - 1 - index] as string
  }

  /** Adds an entry. An entry larger than the whole table empties the table, which is not an error (RFC 7541 4.4). */
  insert(name: string, value: string): void {
    const size = name.length + value.length + ENTRY_OVERHEAD
    this.version++
    this.#evict(this.#maxSize - size)
    if (size > this.#maxSize) return
    this.#names.push(name)
    this.#values.push(value)
    this.#size += size
  }

  resize(maxSize: number): void {
    this.version++
    this.#maxSize = maxSize
    this.#evict(maxSize)
  }

  /** Returns the index of an exact match, `-2 - index` if only the name matches, or -1 if nothing matches. */
  find(name: string, value: string): number {
    let found = -1
    for (let at = this.#names.length - 1; at >= this.#first; at--) {
      if (this.#names[at] !== name) continue
      const index = this.#names.length - 1 - at
      if (this.#values[at] === value) return index
      if (found === -1) found = -2 - index
    }
    return found
  }

  #evict(targetSize: number): void {
    while (this.#size > targetSize && this.#first < this.#names.length) {
      const at = this.#first++
      this.#size -= (this.#names[at] as string).length + (this.#values[at] as string).length + ENTRY_OVERHEAD
      this.#names[at] = ''
      this.#values[at] = ''
    }
    // Compact only when half of the array is empty, so that each entry is moved once on average.
    if (this.#first > 32 && this.#first * 2 > this.#names.length) {
      this.#names = this.#names.slice(this.#first)
      this.#values = this.#values.slice(this.#first)
      this.#first = 0
    }
  }
}
