import type { Clock } from '../../ports/clock.js'

/** A message leaves at once when it reaches this size. */
const MAX_BYTES = 256 * 1024

/** Gathers the items of one event-loop iteration, so that they share a message. */
export class Gathering<Item> {
  readonly #clock: Clock
  readonly #send: (items: Item[]) => void
  #items: Item[] = []
  #bytes = 0

  constructor(clock: Clock, send: (items: Item[]) => void) {
    this.#clock = clock
    this.#send = send
  }

  add(item: Item, bytes: number): void {
    if (this.#items.push(item) === 1) this.#clock.defer(this.#flush)
    this.#bytes += bytes
    if (this.#bytes >= MAX_BYTES) this.#flush()
  }

  readonly #flush = (): void => {
    const items = this.#items
    this.#items = []
    this.#bytes = 0
    if (items.length > 0) this.#send(items)
  }
}
