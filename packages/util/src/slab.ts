const EMPTY = new Uint8Array(0)

/** Hands out small arrays that share a buffer, because a buffer of its own costs more than filling one. Any of them keeps it all alive. */
export class Slab {
  readonly #bytes: number
  readonly #largest: number
  #buffer = EMPTY.buffer
  #used: number

  /** Each buffer has `bytes`. An array longer than `largest` shares none. */
  constructor(bytes: number, largest: number) {
    this.#used = this.#bytes = bytes
    this.#largest = largest
  }

  allocate(length: number): Uint8Array {
    if (length === 0) return EMPTY
    if (length > this.#largest) return new Uint8Array(length)
    if (this.#used + length > this.#bytes) {
      this.#buffer = new ArrayBuffer(this.#bytes)
      this.#used = 0
    }
    this.#used += length
    return new Uint8Array(this.#buffer, this.#used - length, length)
  }
}
