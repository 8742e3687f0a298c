import { type ByteString, type Steps, type Table, TABLES } from '@balsa/machine/internal'
import { setPointer } from '../files/pointer.js'
import type { Segment } from '../files/segment.js'
import { isPointer, nextPart, pointerOf, segmentOf, TAG_BYTES } from '../tree/cell.js'
import type { Leaf } from '../tree/leaf.js'
import { childIndex, type NodeLink } from '../tree/node.js'
import type { Tables } from '../tree/tables.js'
import { TABLE_INDEX } from '../tree/tables-reader.js'

/**
 * Moves the live data out of a set of segments (the victims), in one pass over the tables, a leaf at a time. Nodes in those segments are
 * marked as changed, so that the next checkpoint writes them elsewhere. Values are copied, in key order.
 *
 * Batches run between the steps. They move pointers only from `current` to `history`, and the pass visits those tables in that order, so
 * the pass cannot miss a pointer.
 */
export class Relocation {
  isFinished = false
  readonly #tables: Tables
  readonly #victims: ReadonlySet<number>
  readonly #movesValues: boolean
  readonly #onChange: () => void
  readonly #totalEntries: number
  #visitedEntries = 0

  constructor(tables: Tables, victims: readonly Segment[], onChange: () => void) {
    this.#tables = tables
    this.#victims = new Set(victims.map(({ id }) => id))
    this.#movesValues = victims.some(({ holdsNodes }) => !holdsNodes)
    this.#onChange = onChange
    this.#totalEntries = tables.roots.reduce((sum, root) => sum + (root?.count ?? 0), 1)
  }

  /** The approximate fraction of entries visited so far. */
  get progress(): number {
    return this.#visitedEntries / this.#totalEntries
  }

  *steps(): Steps<void> {
    for (const table of TABLES) {
      for (let from: ByteString | null = ''; from !== null; yield) from = this.#visit(table, from)
    }
    this.isFinished = true
  }

  /** Relocates the leaf that covers the key `from`. Returns the key to continue from, or null at the end of the table. */
  #visit(table: Table, from: ByteString): ByteString | null {
    const { nodes, roots, editors } = this.#tables
    let link = roots[TABLE_INDEX[table]] ?? null
    if (link === null) return null
    let next: ByteString | null = null
    let isHit = this.#victims.has(link.segment)
    while (link.height > 0) {
      const branch = nodes.branch(link)
      const index = childIndex(branch, from)
      next = branch.separators[index] ?? next
      link = branch.children[index] as NodeLink
      isHit ||= this.#victims.has(link.segment)
    }
    const parts = this.#movesValues ? this.#partsToMove(nodes.leaf(link)) : []
    if (isHit || parts.length > 0) {
      editors[table].seek(from)
      const isDone = this.#move(editors[table].leaf, parts)
      this.#onChange()
      if (!isDone) return from
    }
    this.#visitedEntries += link.count
    return next
  }

  #partsToMove(leaf: Leaf): number[] {
    const { bytes } = leaf
    const parts: number[] = []
    for (let at = 0; at < leaf.length; at = leaf.cellEnd(at)) {
      for (let part = leaf.cellStart(at), end = leaf.cellEnd(at); part < end; part = nextPart(bytes, part))
        if (isPointer(bytes, part) && this.#victims.has(segmentOf(bytes, part))) parts.push(part)
    }
    return parts
  }

  /** Copies the values that the leaf points to at offsets `parts` to a new segment. Returns false if the step's byte budget ran out. */
  #move({ bytes, view }: Leaf, parts: readonly number[]): boolean {
    const { changes, nodes } = this.#tables
    const until = changes.valueBytes + nodes.limits.chunkBytes
    for (const part of parts) {
      if (changes.valueBytes >= until) return false
      const from = pointerOf(bytes, part)
      const value = this.#tables.scratch(from.length) ?? new Uint8Array(from.length)
      nodes.segments.read(from, value)
      const to = nodes.segments.append('moved', value)
      setPointer(view, part + TAG_BYTES, to)
      changes.countValue(from.segment, -from.length)
      changes.countValue(to.segment, to.length)
      changes.valueBytes += to.length
    }
    return true
  }
}
