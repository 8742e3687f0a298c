/** The nodes of the B+ tree in ordered-map.ts, with lookup and traversal in both directions. */

export interface Leaf<V> {
  readonly kind: 'leaf'
  readonly owner: object
  readonly keys: string[]
  readonly values: V[]
}

/** `children[i]` holds keys below `keys[i]`, and `children[i + 1]` holds keys from `keys[i]` on. */
export interface Branch<V> {
  readonly kind: 'branch'
  readonly owner: object
  readonly keys: string[]
  readonly children: Node<V>[]
}

export type Node<V> = Leaf<V> | Branch<V>

export function lowerBound(keys: readonly string[], key: string): number {
  let low = 0
  let high = keys.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((keys[middle] as string) < key) low = middle + 1
    else high = middle
  }
  return low
}

/** Returns the index of the child that covers `key`: the number of separators <= `key`. */
export function childIndex(keys: readonly string[], key: string): number {
  let low = 0
  let high = keys.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if ((keys[middle] as string) <= key) low = middle + 1
    else high = middle
  }
  return low
}

export function leafOf<V>(root: Node<V>, key: string): Leaf<V> {
  let node = root
  while (node.kind === 'branch') node = node.children[childIndex(node.keys, key)] as Node<V>
  return node
}

export function find<V>(root: Node<V>, key: string): V | undefined {
  const leaf = leafOf(root, key)
  const at = lowerBound(leaf.keys, key)
  return leaf.keys[at] === key ? leaf.values[at] : undefined
}

/** Visits positions `from` to `end - 1` of a leaf. Returns false to stop. */
type Visit<V> = (leaf: Leaf<V>, from: number, end: number) => boolean

/** Visits the leaves with keys in `from` <= key < `to`, in ascending order. A null `to` means no upper bound. */
export function walkUp<V>(node: Node<V>, from: string, to: string | null, visit: Visit<V>): boolean {
  const { keys } = node
  if (node.kind === 'leaf') {
    const end = to === null ? keys.length : lowerBound(keys, to)
    const begin = from === '' ? 0 : lowerBound(keys, from)
    return (begin >= end || visit(node, begin, end)) && end === keys.length
  }
  const first = from === '' ? 0 : childIndex(keys, from)
  for (let at = first; at < node.children.length; at++) {
    if (at > first && to !== null && (keys[at - 1] as string) >= to) return false
    if (!walkUp(node.children[at] as Node<V>, at === first ? from : '', to, visit)) return false
  }
  return true
}

/** Like `walkUp`, in descending order. The visitor reads each leaf backwards. */
export function walkDown<V>(node: Node<V>, from: string, to: string | null, visit: Visit<V>): boolean {
  const { keys } = node
  if (node.kind === 'leaf') {
    const end = to === null ? keys.length : lowerBound(keys, to)
    const begin = from === '' ? 0 : lowerBound(keys, from)
    return (begin >= end || visit(node, begin, end)) && begin === 0
  }
  const last = to === null ? keys.length : lowerBound(keys, to)
  for (let at = last; at >= 0; at--) {
    if (!walkDown(node.children[at] as Node<V>, from, at === last ? to : null, visit)) return false
    if (at > 0 && (keys[at - 1] as string) <= from) return false
  }
  return true
}
