import type { Steps } from '@balsa/machine/internal'
import { ByteWriter, invariant } from '@balsa/util/internal'
import { corrupt, type EngineLimits, hasCode } from '../context.js'
import type { SegmentSet } from '../files/segment-set.js'
import { Leaf } from './leaf.js'
import { type Branch, type NodeLink, readBranch, writeBranch } from './node.js'

/** Estimated heap bytes of one child of a branch (link and separator), and of a leaf's wrapper objects. */
const CHILD_BYTES = 160
const LEAF_OVERHEAD_BYTES = 336

export const memoryOf = ({ node, length }: NodeLink): number =>
  node instanceof Leaf ? node.bytes.length + LEAF_OVERHEAD_BYTES : length + CHILD_BYTES * (node?.children.length ?? 0)

/**
 * Reads, writes and caches nodes. The cache evicts by the clock algorithm.
 *
 * The memory of an evicted leaf is used again, so a written leaf is valid only until the next call that loads or writes a node.
 */
export class NodeStore {
  readonly segments: SegmentSet
  readonly limits: EngineLimits
  /** Set during a salvage. Returns the spare file's copy of a branch whose two copies in the segment are unreadable. */
  findSpare: ((link: NodeLink) => Uint8Array | undefined) | null = null
  readonly #cached: NodeLink[] = []
  readonly #freeLeaves: Leaf[] = []
  readonly #leafCapacity: number
  readonly #writer = new ByteWriter()
  #cachedBytes = 0
  #hand = 0

  constructor(segments: SegmentSet) {
    this.segments = segments
    this.limits = segments.context.limits
    // Leave extra capacity for the entry that makes a leaf split.
    this.#leafCapacity = this.limits.leafBytes + (this.limits.leafBytes >>> 4)
  }

  leaf(link: NodeLink): Leaf {
    return this.#load(link) as Leaf
  }

  branch(link: NodeLink): Branch {
    return this.#load(link) as Branch
  }

  #load(link: NodeLink): Leaf | Branch {
    link.wasUsed = link.node !== null
    if (link.node !== null) return link.node
    const node = this.read(link)
    link.node = node
    this.#cache(link)
    return node
  }

  /** Reads a node from its file, bypassing the cache. */
  read(link: NodeLink): Leaf | Branch {
    return link.height === 0 ? this.#readLeaf(link) : this.#readBranch(link)
  }

  #readLeaf(link: NodeLink): Leaf {
    const leaf = link.length > this.#leafCapacity ? new Leaf(link.length) : this.newLeaf()
    leaf.length = link.length
    this.segments.read(link, leaf.bytes.subarray(0, link.length))
    if (!leaf.isWellFormed(link.count)) throw this.#malformed(link)
    return leaf
  }

  #readBranch(link: NodeLink): Branch {
    const bytes = new Uint8Array(link.length)
    try {
      this.segments.read(link, bytes, link.spacing)
    } catch (error) {
      const spare = this.findSpare?.(link)
      if (spare === undefined) throw error
      bytes.set(spare)
    }
    try {
      return readBranch(bytes, link)
    } catch (error) {
      throw hasCode(error, 'MALFORMED') ? this.#malformed(link) : error
    }
  }

  #malformed({ segment, offset }: NodeLink): Error {
    return corrupt(this.segments.get(segment).path, `the node at offset ${offset} is malformed`)
  }

  newLeaf(): Leaf {
    return this.#freeLeaves.pop() ?? new Leaf(this.#leafCapacity)
  }

  recycle(leaf: Leaf): void {
    if (leaf.bytes.length !== this.#leafCapacity || this.#freeLeaves.length * this.#leafCapacity > this.limits.dirtyBytes) return
    leaf.truncate(0)
    this.#freeLeaves.push(leaf)
  }

  /**
   * Returns a node that the caller may change. An unwritten node is copied. A written node needs no copy: it is removed from the cache and
   * handed over, because other versions of the tree can read it from disk again.
   */
  copyOf(link: NodeLink): Leaf | Branch {
    const { node } = link
    if (node === null) return this.read(link)
    if (link.isWritten) {
      this.#uncache(link)
      return node
    }
    if (!(node instanceof Leaf)) return { separators: node.separators.slice(), children: node.children.slice() }
    const leaf = this.newLeaf()
    leaf.assign(node.bytes.subarray(0, node.length))
    return leaf
  }

  /** Appends the unwritten nodes of a frozen tree, children first, and counts them as live. */
  *write(link: NodeLink): Steps<void> {
    if (link.isWritten) return
    if (link.height === 0) return this.#writeLeaf(link)
    const branch = link.node as Branch
    for (const child of branch.children) {
      if (link.height > 1) yield* this.write(child)
      else if (!child.isWritten) this.#writeLeaf(child)
    }
    invariant(
      branch.children.every(({ isWritten }) => isWritten),
      'a branch is written after its children',
    )
    this.#writer.reset()
    writeBranch(this.#writer, branch)
    const pointer = this.segments.appendTwice('nodes', this.#writer.view())
    link.pointTo(pointer)
    link.spacing = pointer.spacing
    this.#countAndCache(link)
    yield
  }

  #writeLeaf(link: NodeLink): void {
    this.#appendLeaf(link)
    this.#countAndCache(link)
  }

  /** Writes a leaf outside a checkpoint, to free its memory. The caller counts it as live. */
  spill(link: NodeLink): void {
    this.#appendLeaf(link)
    this.recycle(link.node as Leaf)
    link.node = null
  }

  #appendLeaf(link: NodeLink): void {
    const { bytes, length } = link.node as Leaf
    link.pointTo(this.segments.append('nodes', bytes.subarray(0, length)))
  }

  #countAndCache(link: NodeLink): void {
    this.segments.get(link.segment).liveBytes += link.storedBytes
    this.#cache(link)
  }

  #cache(link: NodeLink): void {
    this.#evictTo(this.limits.cacheBytes)
    link.cacheSlot = this.#cached.push(link) - 1
    this.#cachedBytes += memoryOf(link)
  }

  #evictTo(bytes: number): void {
    while (this.#cachedBytes > bytes) {
      this.#hand = (this.#hand + 1) % this.#cached.length
      const link = this.#cached[this.#hand] as NodeLink
      const { wasUsed } = link
      link.wasUsed = false
      if (!wasUsed) this.evict(link)
    }
  }

  #uncache(link: NodeLink): void {
    const last = this.#cached.pop() as NodeLink
    if (last !== link) {
      last.cacheSlot = link.cacheSlot
      this.#cached[link.cacheSlot] = last
    }
    this.#cachedBytes -= memoryOf(link)
    link.node = null
  }

  /** Frees the memory of a written node. */
  evict(link: NodeLink): void {
    const { node } = link
    if (node !== null) this.#uncache(link)
    if (node instanceof Leaf) this.recycle(node)
  }
}
