import type { ByteString } from '@balsa/kv'
import { HashIndex } from '../hash-index.js'

export interface IndexedRun {
  readonly firstBlock: number
  /** Of each of its blocks. */
  readonly firstKeys: readonly ByteString[]
}

/**
 * Which blocks of a partition may have a key, from the records of its runs. It only grows, so readers of different moments share one: each
 * passes over the runs and blocks that came after its own.
 */
export class PartitionIndex {
  /** The oldest first. */
  readonly runs: IndexedRun[] = []
  /** By the hashes of their keys. */
  readonly blocks: HashIndex = new HashIndex()
  #nextBlock = 0

  /** `record`: that of the next run (format.ts). */
  add(record: Buffer): void {
    const firstKeys: ByteString[] = []
    this.runs.push({ firstBlock: this.#nextBlock, firstKeys })
    for (let at = 0; at < record.length; ) {
      const keyEnd = at + 2 + record.readUInt16LE(at)
      firstKeys.push(record.toString('latin1', at + 2, keyEnd))
      const changes = record.readUInt16LE(keyEnd)
      for (at = keyEnd + 2; at < keyEnd + 2 + 4 * changes; at += 4) this.blocks.add(record.readInt32LE(at), this.#nextBlock)
      this.#nextBlock += 1
    }
  }
}
