/** How many reset stream IDs are remembered individually. */
const REMEMBERED = 1024
const REMEMBERED_GAPS = 64

/**
 * Remembers how streams were closed. A client may send frames on a stream that the server reset, because they were already in flight.
 * Frames on a stream that the client itself ended are an error (RFC 9113 5.1).
 */
export class ClosedStreams {
  readonly #reset = new Set<number>()
  /** Stream IDs up to this value are no longer tracked, and are assumed to have been reset. */
  #forgotten = 0
  /** The first and last IDs of ranges that the client skipped. */
  readonly #gaps: (readonly [number, number])[] = []

  /** Records that the server has reset or refused the stream. */
  addReset(id: number): void {
    this.#reset.add(id)
    if (this.#reset.size <= REMEMBERED) return
    const oldest = this.#reset.values().next().value ?? 0
    this.#reset.delete(oldest)
    this.#forgotten = Math.max(this.#forgotten, oldest)
  }

  /** Records that the client opened `id` after `last`. The IDs between them can no longer be opened (RFC 9113 5.1.1). */
  skip(last: number, id: number): void {
    this.#gaps.push([last + 2, id - 2])
    if (this.#gaps.length > REMEMBERED_GAPS) this.#gaps.shift()
  }

  wasReset(id: number): boolean {
    return this.#reset.has(id) || id <= this.#forgotten
  }

  wasSkipped(id: number): boolean {
    return this.#gaps.some(([first, last]) => id >= first && id <= last)
  }
}
