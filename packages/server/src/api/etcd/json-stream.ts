/**
 * Cuts a text that arrives in pieces into the JSON values that stand in it one behind the other. Values are objects; the rest is refused
 * later.
 */
export class JsonSplitter {
  /** What belongs to no whole value yet. Only added to: a look into it would copy all of it for each piece. */
  #text = ''
  #depth = 0
  #inString = false
  #isEscaped = false

  /** Characters that belong to no whole value yet. */
  get waiting(): number {
    return this.#text.length
  }

  /** The values that have become whole. */
  push(piece: string): string[] {
    const values: string[] = []
    let start = 0
    for (let at = 0; at < piece.length; at++) {
      if (!this.#step(piece.charCodeAt(at))) continue
      values.push(this.#text + piece.slice(start, at + 1))
      this.#text = ''
      this.#depth = 0
      start = at + 1
    }
    this.#text += piece.slice(start)
    return values
  }

  /** What is left when nothing more comes: empty, or the beginning of a value. */
  rest(): string {
    return this.#text.trim()
  }

  /** True = the value ends here. */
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
