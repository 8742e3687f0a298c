/** Splits a chunked text into consecutive JSON objects. It does not validate them: the parser does that later. */
export class JsonSplitter {
  /** The text of the incomplete value. It is only appended to, because indexing it would flatten the string for every chunk. */
  #text = ''
  #depth = 0
  #inString = false
  #isEscaped = false

  get waiting(): number {
    return this.#text.length
  }

  /** Returns the values that this chunk completes. */
  push(chunk: string): string[] {
    const values: string[] = []
    let start = 0
    for (let at = 0; at < chunk.length; at++) {
      if (!this.#step(chunk.charCodeAt(at))) continue
      values.push(this.#text + chunk.slice(start, at + 1))
      this.#text = ''
      this.#depth = 0
      start = at + 1
    }
    this.#text += chunk.slice(start)
    return values
  }

  /** Returns the text left at the end of the input: empty, or an incomplete value. */
  rest(): string {
    return this.#text.trim()
  }

  /** Returns true if this character ends a value. */
  #step(character: number): boolean {
    if (this.#isEscaped) this.#isEscaped = false
    else if (this.#inString) {
      if (character === BACKSLASH) this.#isEscaped = true
      else if (character === QUOTE) this.#inString = false
    } else if (character === QUOTE) this.#inString = true
    else if (character === OPEN) this.#depth++
    else if (character === CLOSE) {
      this.#depth--
      return this.#depth <= 0
    }
    return false
  }
}

const QUOTE = 0x22
const BACKSLASH = 0x5c
const OPEN = 0x7b
const CLOSE = 0x7d
