/** Marks a free slot: keys are never negative. */
const FREE = -1

const MIN_CAPACITY = 8

/** A table larger than this shrinks again when it becomes empty. */
const KEPT_CAPACITY = 1024

/**
 * A map from integers >= 0 to values, for tables that add and remove an entry with every request. It uses open addressing with linear
 * probing (Knuth, TAOCP vol. 3, 6.4). A removal leaves no garbage.
 *
 * V8's Map does leave garbage: it replaces its hash table after as many removals as it has slots, and each old table points to the next.
 * Once one table is in the old generation, all later ones survive young collections, with every value that they held. On a leader, that
 * was two thirds of all memory promoted to the old generation.
 */
export class NumberMap<Value> {
  #keys: number[] = freeSlots(MIN_CAPACITY)
  #values: (Value | undefined)[] = emptySlots(MIN_CAPACITY)
  #shift = 32 - Math.log2(MIN_CAPACITY)
  #size = 0

  get size(): number {
    return this.#size
  }

  get(key: number): Value | undefined {
    return this.#values[this.#slotOf(key)]
  }

  set(key: number, value: Value): void {
    const slot = this.#slotOf(key)
    this.#values[slot] = value
    if (this.#keys[slot] === key) return
    this.#keys[slot] = key
    this.#size += 1
    if (this.#size * 2 > this.#keys.length) this.#resize(this.#keys.length * 2)
  }

  delete(key: number): boolean {
    const slot = this.#slotOf(key)
    if (this.#keys[slot] !== key) return false
    this.#size -= 1
    if (this.#size === 0 && this.#keys.length > KEPT_CAPACITY) this.#resize(MIN_CAPACITY)
    else this.#free(slot)
    return true
  }

  /** The current values, by ascending key. */
  values(): Value[] {
    return this.keys().map((key) => this.get(key) as Value)
  }

  /** The current keys, ascending. */
  keys(): number[] {
    return this.#keys.filter((key) => key !== FREE).sort((a, b) => a - b)
  }

  /**
   * The slot where the search for `key` begins. Multiplying by 2^32 / golden ratio spreads both consecutive keys and multiples of a number.
   */
  #idealSlot(key: number): number {
    return Math.imul(key | 0, 0x9e3779b1) >>> this.#shift
  }

  /** The slot of `key`, or the free slot where it would go. One always exists, because the table is at most half full. */
  #slotOf(key: number): number {
    const keys = this.#keys
    const mask = keys.length - 1
    let slot = this.#idealSlot(key)
    for (let found = keys[slot]; found !== key && found !== FREE; found = keys[slot]) slot = (slot + 1) & mask
    return slot
  }

  /** Frees a slot, and moves back the later entries that a search would no longer reach across the gap. */
  #free(slot: number): void {
    const keys = this.#keys
    const values = this.#values
    const mask = keys.length - 1
    let gap = slot
    for (let next = (gap + 1) & mask; ; next = (next + 1) & mask) {
      const key = keys[next] as number
      if (key === FREE) break
      const distance = (next - this.#idealSlot(key)) & mask
      if (distance < ((next - gap) & mask)) continue
      keys[gap] = key
      values[gap] = values[next]
      gap = next
    }
    keys[gap] = FREE
    values[gap] = undefined
  }

  #resize(capacity: number): void {
    const keys = this.#keys
    const values = this.#values
    this.#keys = freeSlots(capacity)
    this.#values = emptySlots(capacity)
    this.#shift = 32 - Math.log2(capacity)
    if (this.#size === 0) return
    for (let slot = 0; slot < keys.length; slot++) {
      const key = keys[slot] as number
      if (key === FREE) continue
      const to = this.#slotOf(key)
      this.#keys[to] = key
      this.#values[to] = values[slot]
    }
  }
}

const freeSlots = (count: number): number[] => new Array<number>(count).fill(FREE)

const emptySlots = <Value>(count: number): (Value | undefined)[] => new Array<Value | undefined>(count).fill(undefined)
