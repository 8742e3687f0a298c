const BUCKET_MS = 100

/** A set of items with due times. It finds those that may be due without visiting the others, and without relying on a timer. */
export class DueSet<Item> {
  readonly #bucketOf = new Map<Item, number>()
  /** The items that are due after bucket `#reached`. */
  readonly #later = new Map<number, Set<Item>>()
  readonly #due = new Set<Item>()
  #reached = Number.NEGATIVE_INFINITY

  get all(): Item[] {
    return [...this.#bucketOf.keys()]
  }

  set(item: Item, dueMs: number): void {
    this.delete(item)
    const bucket = Math.floor(dueMs / BUCKET_MS)
    this.#bucketOf.set(item, bucket)
    if (bucket <= this.#reached) this.#due.add(item)
    else this.#later.set(bucket, (this.#later.get(bucket) ?? new Set<Item>()).add(item))
  }

  delete(item: Item): void {
    const bucket = this.#bucketOf.get(item)
    if (bucket === undefined) return
    this.#bucketOf.delete(item)
    const items = this.#later.get(bucket) ?? this.#due
    items.delete(item)
    if (items.size === 0) this.#later.delete(bucket)
  }

  /** Returns every item that is due at `nowMs`, and perhaps some that are due up to BUCKET_MS later. */
  dueAt(nowMs: number): ReadonlySet<Item> {
    const last = Math.floor(nowMs / BUCKET_MS)
    if (last <= this.#reached) return this.#due
    const length = last - this.#reached
    for (const bucket of length < this.#later.size ? Array.from({ length }, (_, at) => last - at) : this.#later.keys()) {
      if (bucket > last) continue
      for (const item of this.#later.get(bucket) ?? []) this.#due.add(item)
      this.#later.delete(bucket)
    }
    this.#reached = last
    return this.#due
  }
}
