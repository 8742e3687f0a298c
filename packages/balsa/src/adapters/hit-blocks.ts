/**
 * Hits that an instance has counted in advance. A write that takes a counter from 20 to 30 owns the counts 21 to 30, and each later hit
 * gets the next of them. No other hit of that window gets these counts, so the limiter admits no more than its limit, whatever that is.
 * A block that is lost, as in a crash, can only make the limiter refuse early.
 */
import type { WithTtl } from '@balsa/kv'
import type { StoreTiming } from '@balsa/kv/internal'

/** For each limiter. Past this number, further clients get no block: dropping one would cost its client the unused hits. */
const MAX_BLOCKS = 50_000

export interface HitBlock {
  /** The count of the latest hit. */
  count: number
  /** The highest count that the block owns. */
  readonly highest: number
  /** How far refunds may lower `count`. */
  readonly lowest: number
  readonly clock: Pick<StoreTiming, 'now'>
  /** A time on `clock` that is no later than the end of the window. */
  readonly endMs: number
}

const leftMsOf = ({ clock, endMs }: HitBlock): number => Math.floor(endMs - clock.now())

export class HitBlocks {
  /** Oldest first. */
  readonly #blocks = new Map<string, HitBlock>()

  /** Also drops the oldest blocks, if their windows have ended. */
  hasRoom(): boolean {
    for (const [key, block] of this.#blocks) {
      if (leftMsOf(block) > 0) break
      this.#blocks.delete(key)
    }
    return this.#blocks.size < MAX_BLOCKS
  }

  add(key: string, block: HitBlock): void {
    this.#blocks.set(key, block)
  }

  /** Returns the next count, or null if the client has no block, or has used it up. */
  take(key: string): WithTtl<number> | null {
    const block = this.#blocks.get(key)
    return block !== undefined && block.count < block.highest ? this.#change(block, 1) : null
  }

  /** Returns the count after the refund, or null if no block can take it. */
  refund(key: string): WithTtl<number> | null {
    const block = this.#blocks.get(key)
    return block !== undefined && block.count > block.lowest ? this.#change(block, -1) : null
  }

  delete(key: string): void {
    this.#blocks.delete(key)
  }

  clear(): void {
    this.#blocks.clear()
  }

  #change(block: HitBlock, by: number): WithTtl<number> | null {
    const remainingMs = leftMsOf(block)
    return remainingMs > 0 ? { value: (block.count += by), remainingMs } : null
  }
}
