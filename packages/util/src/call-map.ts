import { NumberMap } from './number-map.js'

interface Node<Key, Value> {
  readonly key: Key
  readonly value: Value
  previous: Node<Key, Value> | null
  next: Node<Key, Value> | null
}

/**
 * A map from calls to values, in insertion order. It replaces a built-in Map, which under heavy turnover makes V8 promote the calls and
 * their buffers to the old generation (see NumberMap). A removed entry keeps no links to other entries.
 */
export class CallMap<Key extends { readonly id: number }, Value> {
  readonly #nodes = new NumberMap<Node<Key, Value>>()
  #first: Node<Key, Value> | null = null
  #last: Node<Key, Value> | null = null

  get size(): number {
    return this.#nodes.size
  }

  get first(): { readonly key: Key; readonly value: Value } | null {
    return this.#first
  }

  get last(): { readonly key: Key; readonly value: Value } | null {
    return this.#last
  }

  get(key: Key): Value | undefined {
    return this.#nodes.get(key.id)?.value
  }

  /** Returns the entry after the entry for `key`. `key` must be in the map. */
  after(key: Key): { readonly key: Key; readonly value: Value } | null {
    return this.#nodes.get(key.id)?.next ?? null
  }

  /** Appends an entry for a key that is not present. */
  add(key: Key, value: Value): void {
    const node: Node<Key, Value> = { key, value, previous: this.#last, next: null }
    if (this.#last === null) this.#first = node
    else this.#last.next = node
    this.#last = node
    this.#nodes.set(key.id, node)
  }

  remove(key: Key): Value | undefined {
    const node = this.#nodes.get(key.id)
    if (node === undefined) return undefined
    this.#nodes.delete(key.id)
    if (node.previous === null) this.#first = node.next
    else node.previous.next = node.next
    if (node.next === null) this.#last = node.previous
    else node.next.previous = node.previous
    node.previous = node.next = null
    return node.value
  }

  keys(): Key[] {
    const keys: Key[] = []
    for (let node = this.#first; node !== null; node = node.next) keys.push(node.key)
    return keys
  }
}
