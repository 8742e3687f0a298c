import type { LogIndex } from '../base/types.js'

/** The pipelined appends that one follower has not acknowledged yet. */
export class AppendWindow {
  #appends: { readonly lastIndex: LogIndex; readonly bytes: number }[] = []
  #bytes = 0

  get count(): number {
    return this.#appends.length
  }

  get bytes(): number {
    return this.#bytes
  }

  isFull(maxMessages: number, maxBytes: number): boolean {
    return this.#appends.length >= maxMessages || this.#bytes >= maxBytes
  }

  add(lastIndex: LogIndex, bytes: number): void {
    this.#appends.push({ lastIndex, bytes })
    this.#bytes += bytes
  }

  acknowledged(index: LogIndex): void {
    let freed = 0
    for (const { lastIndex, bytes } of this.#appends) {
      if (lastIndex > index) break
      this.#bytes -= bytes
      freed++
    }
    if (freed > 0) this.#appends.splice(0, freed)
  }

  clear(): void {
    this.#appends = []
    this.#bytes = 0
  }
}
