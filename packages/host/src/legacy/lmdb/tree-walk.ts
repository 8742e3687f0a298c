import { NodeKind, PAGE_HEAD, PageKind, RawPage, type Tree, type TreeCounts, u64 } from './page-format.js'
import type { RawFile } from './raw-file.js'

/** The depth of LMDB's cursor stack. */
const MAX_DEPTH = 32
const COUNTS = ['entries', 'leafPages', 'branchPages', 'overflowPages'] as const

/** Checks the structure of one B+ tree: page headers, node layout, key order, separator keys and the counts that LMDB stores. */
export class TreeWalk {
  readonly #file: RawFile
  readonly #tree: Tree
  readonly #found: TreeCounts = { branchPages: 0, leafPages: 0, overflowPages: 0, entries: 0 }
  /** One buffer per level. */
  readonly #pages: RawPage[] = []
  /** The last key in traversal order, from a leaf or a branch. */
  readonly #lastKey: Uint8Array
  #lastLength = 0
  #lastWasSeparator = false

  constructor(file: RawFile, tree: Tree) {
    this.#file = file
    this.#tree = tree
    this.#lastKey = new Uint8Array(file.meta.pageBytes)
  }

  /** Yields the checked leaves in key order. Each leaf is valid until the next one is yielded. */
  *leaves(): Generator<RawPage, void> {
    const tree = this.#tree
    if (tree.depth > MAX_DEPTH || (tree.depth === 0) !== (tree.root === null)) this.#file.fail(`"${tree.name}" has an invalid root`)
    if (tree.root !== null) yield* this.#descend(tree.root, 1, this.#file.meta.transaction)
    for (const count of COUNTS) {
      if (this.#found[count] !== tree[count]) this.#file.fail(`"${tree.name}" has ${this.#found[count]} ${count}, expected ${tree[count]}`)
    }
  }

  *#descend(number: number, level: number, maxTransaction: number): Generator<RawPage, void> {
    const isLeaf = level === this.#tree.depth
    const page = (this.#pages[level] ??= new RawPage(this.#file.meta.pageBytes))
    this.#file.claim(number, 1)
    this.#file.readPage(number, isLeaf ? PageKind.leaf : PageKind.branch, maxTransaction, page)
    if (!isWellFormed(page)) this.#fail(page, 'has an invalid layout')
    if (isLeaf) {
      this.#checkLeaf(page)
      yield page
      return
    }
    this.#found.branchPages += 1
    for (let at = 0; at < page.count; at++) {
      page.select(at)
      // LMDB ignores the first key of a branch.
      if (at > 0) this.#checkOrder(page, true)
      yield* this.#descend(page.child, level + 1, page.transaction)
    }
  }

  #checkLeaf(page: RawPage): void {
    const usualKind = this.#tree === this.#file.meta.main ? NodeKind.tree : NodeKind.value
    const { count } = page
    this.#found.leafPages += 1
    this.#found.entries += count
    for (let at = 0; at < count; at++) {
      this.#checkOrder(page.select(at), false)
      if (page.nodeKind === usualKind) continue
      if (page.nodeKind !== NodeKind.overflow || usualKind === NodeKind.tree) this.#fail(page, 'has an entry with invalid flags')
      const pages = u64(page.view, page.keyEnd + 16)
      this.#file.claim(u64(page.view, page.keyEnd), pages)
      this.#found.overflowPages += pages
    }
  }

  /** Checks that keys ascend strictly, so that lookups reach every key. A leaf's first key may equal the separator before it. */
  #checkOrder(page: RawPage, isSeparator: boolean): void {
    const { bytes, keyStart, keyEnd } = page
    const last = this.#lastKey
    const length = keyEnd - keyStart
    let order = 0
    for (let at = 0; at < length; at++) {
      const byte = bytes[keyStart + at] as number
      if (order === 0) order = at < this.#lastLength ? byte - (last[at] as number) : 1
      last[at] = byte
    }
    if (order === 0) order = length - this.#lastLength
    if (order < 0 || (order === 0 && !this.#lastWasSeparator)) this.#fail(page, 'has a key out of order')
    this.#lastLength = length
    this.#lastWasSeparator = isSeparator
  }

  #fail(page: RawPage, problem: string): never {
    return this.#file.fail(`page ${page.number} of "${this.#tree.name}" ${problem}`)
  }
}

/** Whether the page's nodes lie within it and their sizes add up exactly, as they do when LMDB packs them at the page's end. */
function isWellFormed(page: RawPage): boolean {
  const { count, nodesStart, bytes } = page
  if (count < 1 || !Number.isInteger(count) || PAGE_HEAD + 2 * count > nodesStart) return false
  let unaccounted = bytes.length - nodesStart
  for (let at = 0; at < count; at++) {
    const { node, nodeEnd } = page.select(at)
    if (node < nodesStart || nodeEnd > bytes.length) return false
    unaccounted -= nodeEnd - node
  }
  return unaccounted === 0
}

/** Selects and yields each entry whose key starts with `prefix`, in a tree whose structure has been checked. */
export function* entriesWithPrefix(file: RawFile, root: number | null, depth: number, prefix: string): Generator<RawPage, void> {
  if (root === null) return
  const page = file.readPage(root, depth === 1 ? PageKind.leaf : PageKind.branch, file.meta.transaction, new RawPage(file.meta.pageBytes))
  const startOf = (at: number): string => page.select(at).key.slice(0, prefix.length)
  for (let at = 0; at < page.count; at++) {
    if (at > 0 && startOf(at) > prefix) return
    if (depth === 1 && startOf(at) === prefix) yield page
    else if (depth > 1 && (at + 1 === page.count || startOf(at + 1) >= prefix))
      yield* entriesWithPrefix(file, page.select(at).child, depth - 1, prefix)
  }
}
