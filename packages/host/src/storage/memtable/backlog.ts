import { Memtable } from './memtable.js'

/**
 * A memtable with so much in it goes to the disk. The more, the fewer pages are written twice, above all those that lead to others; and
 * the more is applied again after a crash.
 */
const FULL_CHANGES = 65_536
const FULL_BYTES = 32 * 1024 * 1024
/** Batches wait when so many times as much has gathered. */
const TOO_MUCH = 2
/**
 * Nothing can go to the disk while the data file is copied, or much of its change buffer is merged: so many times as much may wait then, a
 * quarter of a GiB.
 */
const PATIENCE_WHILE_HELD = 4
/**
 * With every memtable that is durable afterwards it is less by this, half of what that has held: so batches go on, more slowly, until all
 * is as before.
 */
const PATIENCE_LOST = 0.25

/** Whether that is so many times what fills a memtable. */
const fills = ({ changes, bytes }: Pick<Memtable, 'changes' | 'bytes'>, times = 1): boolean =>
  changes >= times * FULL_CHANGES || bytes >= times * FULL_BYTES

/** What is not known to be in the data file: the memtable that gathers batches, those that are sealed, and the one on its way. */
export class Backlog {
  active = new Memtable()
  /** The oldest first. */
  #sealed: Memtable[] = []
  #flushing: Memtable | null = null
  #isHeld = false
  #patience = 1

  /** On its way to the disk. */
  get flushing(): Memtable | null {
    return this.#flushing
  }

  /** What lies over the file, the newest first. */
  get all(): readonly Memtable[] {
    const older = this.#sealed.length === 0 ? [] : this.#sealed.toReversed()
    return this.#flushing === null ? [this.active, ...older] : [this.active, ...older, this.#flushing]
  }

  get bytes(): number {
    return this.all.reduce((bytes, memtable) => bytes + memtable.bytes, 0)
  }

  /** Whether something waits that is not on its way. */
  get isWaiting(): boolean {
    return this.#sealed.length > 0 || !this.active.isEmpty
  }

  /** Whether that should not wait any longer. */
  get isDue(): boolean {
    return this.#sealed.length > 0 || fills(this.active)
  }

  /** Whether batches should wait. */
  get isTooMuch(): boolean {
    if (this.#patience === 1) return fills(this.active, TOO_MUCH) || this.#sealed.length > 0
    const changes = this.all.reduce((sum, memtable) => sum + memtable.changes, 0)
    return fills({ changes, bytes: this.bytes }, this.#patience * TOO_MUCH)
  }

  /** From here on `next` gathers. The one before it waits behind those that do already. */
  seal(next: Memtable): void {
    if (!this.active.isEmpty) this.#sealed.push(this.active)
    this.active = next
  }

  /** Nothing is taken until `release`. */
  hold(): void {
    this.#isHeld = true
    this.#patience = PATIENCE_WHILE_HELD
  }

  release(): void {
    this.#isHeld = false
  }

  /** What is held is to become durable piece by piece. Answers whether what lies over the file has changed. */
  divide(): boolean {
    if (!this.#isHeld || !fills(this.active)) return false
    this.seal(new Memtable(this.active))
    return true
  }

  /** The oldest goes to the disk; null = there is none. */
  take(): Memtable | null {
    if (!this.isWaiting) return null
    if (this.#sealed.length === 0) this.seal(new Memtable(this.active))
    return (this.#flushing = this.#sealed.shift() ?? null)
  }

  /** The one on its way is durable, and nobody reads through it from here on. */
  taken(): void {
    this.#flushing?.slab.giveBack()
    this.#flushing = null
    this.#patience = Math.max(1, this.#patience - PATIENCE_LOST)
  }

  /** Another content has come instead. */
  clear(): void {
    this.active = new Memtable()
    this.#sealed = []
    this.#flushing = null
  }
}
