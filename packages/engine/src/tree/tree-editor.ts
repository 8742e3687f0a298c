import type { ByteString } from '@balsa/machine/internal'
import type { TableChanges } from './changes.js'
import { Leaf, Position } from './leaf.js'
import { type Branch, childIndex, countOf, NodeLink } from './node.js'
import { memoryOf, type NodeStore } from './node-store.js'

/** The version of the tables that an editor changes. */
export interface TreeVersion {
  readonly nodes: NodeStore
  readonly roots: (NodeLink | null)[]
  readonly changes: TableChanges
  /** The version's ownership token, replaced at each freeze. A node with a different token is copied before it is changed. */
  readonly owner: object
  usedBytes: number
  /** Called for each leaf that is created or copied. */
  addedLeaf?(link: NodeLink): void
}

/** A node may exceed its size limit to hold this many keys, so that a tree of long keys stays shallow. */
const MIN_KEYS_PER_NODE = 8
const NO_LEAF = new Leaf(0)

/**
 * Changes one copy-on-write B+ tree: `seek` a key, change its entry, then `finish`.
 *
 * Nodes are stored at their actual length, so a sparse node wastes no disk space. They are removed when empty, and never merged.
 */
export class TreeEditor {
  /** The leaf that `seek` has reached. This version owns it and may change it in place. */
  leaf: Leaf = NO_LEAF
  readonly position: Position = new Position()
  /** The bounds of the key's cell in the leaf, once `seek` has found it or `resize` has created it. */
  cellStart = 0
  cellEnd = 0
  readonly #version: TreeVersion
  readonly #table: number
  /** By height: the links from the leaf up to the root, and the child taken at each branch. */
  readonly #path: NodeLink[] = []
  readonly #taken: number[] = []
  #key: ByteString | null = null

  constructor(version: TreeVersion, table: number) {
    this.#version = version
    this.#table = table
  }

  /** Finds the key, and copies the shared nodes on its path. Returns whether the key exists. Seeking the same key again costs nothing. */
  seek(key: ByteString): boolean {
    const { roots, owner } = this.#version
    const root = roots[this.#table] ?? null
    if (key === this.#key && root?.owner === owner && this.#path[0]?.isWritten === false) return this.position.isFound
    this.#key = key
    if (root === null) {
      NO_LEAF.seek(key, this.position)
      return false
    }
    let link = this.#own(root)
    if (link !== root) roots[this.#table] = link
    if (this.#path.length !== link.height + 1) this.#path.length = link.height + 1
    while (link.height > 0) {
      const branch = link.node as Branch
      const index = childIndex(branch, key)
      this.#path[link.height] = link
      this.#taken[link.height] = index
      const child = branch.children[index] as NodeLink
      link = this.#own(child)
      if (link !== child) branch.children[index] = link
    }
    this.#path[0] = link
    this.leaf = link.node as Leaf
    this.leaf.seek(key, this.position)
    if (this.position.isFound) this.#locateCell()
    return this.position.isFound
  }

  #locateCell(): void {
    this.cellStart = this.leaf.cellStart(this.position.at)
    this.cellEnd = this.leaf.cellEnd(this.position.at)
  }

  #own(link: NodeLink): NodeLink {
    const { owner, changes, nodes } = this.#version
    if (link.owner === owner && !link.isWritten) return link
    const copy = this.#link(link.height, link.count, nodes.copyOf(link))
    copy.wasUsed = true
    changes.replaced(link)
    return copy
  }

  #link(height: number, count: number, node: Leaf | Branch): NodeLink {
    const link = new NodeLink(height, count, node, this.#version.owner)
    this.#version.changes.nodeBytes += memoryOf(link)
    if (height === 0) this.#version.addedLeaf?.(link)
    return link
  }

  /** Creates or resizes the cell of the key that `seek` was given, preserving its leading bytes. The caller fills the cell. */
  resize(cellBytes: number): void {
    if (this.position.isFound && cellBytes === this.cellEnd - this.cellStart) return
    const version = this.#version
    if (version.roots[this.#table] === null) this.#plant()
    const { leaf, position } = this
    const { length, bytes } = leaf
    if (position.isFound) {
      leaf.resizeCell(position.at, cellBytes)
      this.cellEnd = this.cellStart + cellBytes
    } else {
      leaf.insert(this.#key as ByteString, position, cellBytes)
      this.#locateCell()
      position.isFound = true
      for (const link of this.#path) link.count += 1
    }
    version.usedBytes += leaf.length - length
    if (leaf.bytes !== bytes) version.changes.nodeBytes += leaf.bytes.length - bytes.length
  }

  #plant(): void {
    this.leaf = this.#version.nodes.newLeaf()
    const root = this.#link(0, 0, this.leaf)
    this.#version.roots[this.#table] = root
    this.#path.length = 0
    this.#path.push(root)
  }

  /** Splits the leaf if it has become too large. */
  finish(): void {
    const { leaf } = this
    const { nodes } = this.#version
    const link = this.#path[0] as NodeLink
    const maxBytes = Math.max(nodes.limits.leafBytes, MIN_KEYS_PER_NODE * (this.#key as ByteString).length)
    if (link.count < 2 || (leaf.length <= maxBytes && link.count <= nodes.limits.fanout)) return
    const index = splitIndex(link.count, this.position.index)
    const right = nodes.newLeaf()
    const { length } = leaf
    const separator = leaf.split(index, right)
    this.#version.usedBytes += leaf.length + right.length - length
    this.#addSibling(link, separator, this.#link(0, link.count - index, right))
    this.#key = null
  }

  #addSibling(left: NodeLink, separator: ByteString, right: NodeLink): void {
    const height = left.height + 1
    const parent = this.#path[height]
    left.count -= right.count
    if (parent === undefined) {
      this.#version.roots[this.#table] = this.#link(height, left.count + right.count, { separators: [separator], children: [left, right] })
      return
    }
    const { separators, children } = parent.node as Branch
    const taken = this.#taken[height] as number
    separators.splice(taken, 0, separator)
    children.splice(taken + 1, 0, right)
    const { fanout, leafBytes } = this.#version.nodes.limits
    if (children.length <= Math.min(fanout, Math.max(MIN_KEYS_PER_NODE, (4 * leafBytes) / separator.length))) return
    const index = splitIndex(children.length, taken + 1)
    const sibling = { separators: separators.splice(index), children: children.splice(index) }
    this.#addSibling(parent, separators.pop() as ByteString, this.#link(height, countOf(sibling.children), sibling))
  }

  /** Removes the entry that `seek` has found. */
  remove(): void {
    const { leaf } = this
    const { length } = leaf
    leaf.remove(this.#key as ByteString, this.position.at)
    this.#version.usedBytes += leaf.length - length
    this.#key = null
    for (const link of this.#path) link.count -= 1
    if (leaf.length === 0) this.#removeEmptyNodes()
  }

  #removeEmptyNodes(): void {
    const { roots, nodes, changes } = this.#version
    changes.nodeBytes -= memoryOf(this.#path[0] as NodeLink)
    nodes.recycle(this.leaf)
    const parent = this.#path.find(({ count }) => count > 0)
    if (parent === undefined) {
      roots[this.#table] = null
      return
    }
    const { separators, children } = parent.node as Branch
    const taken = this.#taken[parent.height] as number
    children.splice(taken, 1)
    separators.splice(Math.max(0, taken - 1), 1)
    let root = roots[this.#table] as NodeLink
    while (root.height > 0 && (root.node as Branch).children.length === 1) root = this.#own((root.node as Branch).children[0] as NodeLink)
    roots[this.#table] = root
  }
}

/** Where to split a node. Normally in the middle; if the last entry changed, just before it, so that ascending inserts fill nodes. */
const splitIndex = (count: number, changed: number): number => (changed === count - 1 ? changed : count >>> 1)
