// @ts-check
/** A key/value state machine. The command `key=value` sets a key, and `key` alone deletes it. */
export class Table {
  /** @type {Map<string, string>} */
  #values = new Map()

  apply(/** @type {readonly { command: Uint8Array }[]} */ batch) {
    return batch.map(({ command }) => {
      const [key = '', value] = Buffer.from(command).toString().split('=')
      return value === undefined ? this.#values.delete(key) : this.#values.set(key, value).has(key)
    })
  }

  query = () => [...this.#values.keys()]
  freesSpace = (/** @type {Uint8Array} */ command) => !Buffer.from(command).includes('=')

  async *snapshot() {
    for (const [key, value] of [...this.#values]) yield Buffer.from(`${key}=${value};`)
  }

  async restore(/** @type {AsyncIterable<Uint8Array>} */ chunks) {
    let text = ''
    for await (const chunk of chunks) text += Buffer.from(chunk).toString()
    this.#values = new Map([...text.matchAll(/(\w+)=(\w*);/g)].map(([, key = '', value = '']) => [key, value]))
  }
}
