import type { ByteString } from '@balsa/kv'
import { HEAD_BYTES, type PackedTable } from '../flush/packed-changes.js'

/** Some changes, or blocks, that follow each other; `to` is the first that is not among them. */
export interface Stretch {
  readonly from: number
  readonly to: number
}

/** The changes of one transaction, in the order of their keys, one for each. */
export interface SortedChanges {
  readonly count: number
  keyAt(at: number): ByteString
  /** As packed-changes.ts has it. */
  packedAt(at: number): Uint8Array
  bytesIn(stretch: Stretch): number
  deletionsIn(stretch: Stretch): number
}

/**
 * In this order they lie all over tens of megabytes, so each look at one waits for the memory: none is looked at before somebody asks for
 * it. Pieces must be Buffers.
 */
export function sortedChanges({ pieces, starts, keyBytes, valueBytes }: PackedTable, order: Uint32Array): SortedChanges {
  const bytesBefore = new Float64Array(order.length + 1)
  const deletionsBefore = new Uint32Array(order.length + 1)
  for (let at = 0; at < order.length; at++) {
    const change = order[at] as number
    bytesBefore[at + 1] = (bytesBefore[at] as number) + HEAD_BYTES + (keyBytes[change] as number) + (valueBytes[change] as number)
    deletionsBefore[at + 1] = (deletionsBefore[at] as number) + Number(valueBytes[change] === 0)
  }
  return {
    count: order.length,
    keyAt(at) {
      const change = order[at] as number
      const key = (starts[change] as number) + HEAD_BYTES
      return (pieces[change] as Buffer).toString('latin1', key, key + (keyBytes[change] as number))
    },
    packedAt(at) {
      const change = order[at] as number
      const { buffer, byteOffset } = pieces[change] as Uint8Array
      return new Uint8Array(buffer, byteOffset + (starts[change] as number), this.bytesIn({ from: at, to: at + 1 }))
    },
    bytesIn({ from, to }) {
      return (bytesBefore[to] as number) - (bytesBefore[from] as number)
    },
    deletionsIn({ from, to }) {
      return (deletionsBefore[to] as number) - (deletionsBefore[from] as number)
    },
  }
}
