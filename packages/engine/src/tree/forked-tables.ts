import type { ByteString, Table } from '@balsa/machine/internal'
import { Fifo } from '@balsa/util/internal'
import type { NodeLink } from './node.js'
import { memoryOf } from './node-store.js'
import { Tables } from './tables.js'

/**
 * The private tables of a batch that spans event-loop iterations. It can change a million leaves, which no checkpoint may write yet, so to
 * save memory it writes the oldest itself. Like the batch's values, they count as live only once the batch is committed.
 */
export class ForkedTables extends Tables {
  readonly #leaves = new Fifo<NodeLink>()

  constructor(from: Tables) {
    super(from.nodes, from.freeze(), from.usedBytes)
  }

  addedLeaf(link: NodeLink): void {
    this.#leaves.push(link)
  }

  override put(table: Table, key: ByteString, value: Uint8Array): void {
    super.put(table, key, value)
    this.#spill()
  }

  override putSplit(key: ByteString, value: Uint8Array, headBytes: number): void {
    super.putSplit(key, value, headBytes)
    this.#spill()
  }

  override replaceHead(key: ByteString, oldBytes: number, head: Uint8Array): void {
    super.replaceHead(key, oldBytes, head)
    this.#spill()
  }

  override delete(table: Table, key: ByteString): void {
    super.delete(table, key)
    this.#spill()
  }

  #spill(): void {
    const { changes, nodes } = this
    while (this.#leaves.length * nodes.limits.leafBytes > nodes.limits.dirtyBytes / 2) {
      const link = this.#leaves.shift() as NodeLink
      // Skip a leaf that was emptied and removed from the tree.
      if (link.count === 0) continue
      changes.nodeBytes -= memoryOf(link)
      nodes.spill(link)
      changes.countValue(link.segment, link.length)
      changes.valueBytes += link.length
    }
  }
}
