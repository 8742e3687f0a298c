import type { NodeLink } from './node.js'
import type { NodeStore } from './node-store.js'

/** What a version of the tables has changed since it was last frozen for a checkpoint. */
export class TableChanges {
  /** Memory of the nodes that were copied or created. */
  nodeBytes = 0
  /** Bytes appended to value segments. */
  valueBytes = 0
  /** The change in live value bytes, by segment id. */
  readonly #liveValues = new Map<number, { bytes: number }>()
  /** Nodes that were replaced by copies. An earlier checkpoint may not have written them yet, so their bytes are released in `settle`. */
  #replaced: NodeLink[] = []

  get bytes(): number {
    return this.nodeBytes + this.valueBytes
  }

  countValue(segment: number, bytes: number): void {
    const change = this.#liveValues.get(segment)
    if (change === undefined) this.#liveValues.set(segment, { bytes })
    else change.bytes += bytes
  }

  replaced(link: NodeLink): void {
    this.#replaced.push(link)
  }

  absorb(other: TableChanges): void {
    this.nodeBytes += other.nodeBytes
    this.valueBytes += other.valueBytes
    for (const [segment, { bytes }] of other.#liveValues) this.countValue(segment, bytes)
    this.#replaced = this.#replaced.concat(other.#replaced)
  }

  /** Updates the live bytes of the segments. All earlier checkpoints must have written their nodes. */
  settle(nodes: NodeStore): void {
    for (const [segment, { bytes }] of this.#liveValues) if (bytes !== 0) nodes.segments.get(segment).liveBytes += bytes
    for (const link of this.#replaced.splice(0)) {
      if (!link.isWritten) continue
      nodes.segments.get(link.segment).liveBytes -= link.storedBytes
      nodes.evict(link)
    }
  }
}
