/** A bounded queue that serves its owners round-robin, so that no owner can crowd out the others. */
export class FairQueue<Work> {
  readonly #capacity: number
  /** Each owner's queued work. The map's order is the order in which the owners are served. */
  readonly #byOwner = new Map<string, Work[]>()
  #size = 0

  constructor(capacity: number) {
    this.#capacity = capacity
  }

  /** Adds work. If the queue is full, evicts and returns the newest work of the owner with the most, which may be this work. */
  add(owner: string, work: Work): Work | null {
    this.#byOwner.getOrInsert(owner, []).push(work)
    this.#size += 1
    return this.#size > this.#capacity ? this.#evict(owner) : null
  }

  next(): Work | null {
    for (const [owner, work] of this.#byOwner) {
      this.#byOwner.delete(owner)
      const first = work.shift()
      if (first === undefined) continue
      if (work.length > 0) this.#byOwner.set(owner, work)
      this.#size -= 1
      return first
    }
    return null
  }

  /** Removes queued work. Returns false if the work is not queued. */
  remove(owner: string, work: Work): boolean {
    const own = this.#byOwner.get(owner) ?? []
    const at = own.indexOf(work)
    if (at < 0) return false
    own.splice(at, 1)
    if (own.length === 0) this.#byOwner.delete(owner)
    this.#size -= 1
    return true
  }

  /** Removes and returns all matching work, of any owner. */
  take(isIt: (work: Work) => boolean): readonly Work[] {
    const taken: Work[] = []
    for (const [owner, all] of [...this.#byOwner]) for (const work of all.filter(isIt)) if (this.remove(owner, work)) taken.push(work)
    return taken
  }

  /** Evicts the newest work of the owner with the longest queue. On a tie, it evicts from `last`, the owner that just added work. */
  #evict(last: string): Work | null {
    let longest = this.#byOwner.get(last) ?? []
    for (const work of this.#byOwner.values()) if (work.length > longest.length) longest = work
    this.#size -= 1
    return longest.pop() ?? null
  }
}
