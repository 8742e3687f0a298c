/**
 * Hits that an instance has counted in advance, so that it need not write each one.
 *
 * With a `blockSize` of 10, Ann's request at instance A raises `rate-limit/ann` from 20 to 30, and gets the count 21. Her next nine
 * requests at A get 22 to 30 from memory. One at instance B meanwhile gets 31. No count is given out twice, so the limiter admits no more
 * than its limit. A block that is lost, as in a crash, can only make the limiter refuse early.
 *
 * If each hit is refunded, a block is never used up, and would miss a reset of its counter by another instance. So a block is compared with
 * its counter whenever it has served `blockSize` hits.
 */
import type { WithTtl } from '@balsa/kv'
import type { StoreTiming } from '@balsa/kv/internal'

/** For each limiter. Past this number, further clients get no block: dropping one would cost its client the unused hits. */
const MAX_BLOCKS = 50_000

export interface HitBlock {
  /** The count of the latest hit. */
  count: number
  /** The highest count that the block owns. */
  highest: number
  /** How far refunds may lower `count`. */
  lowest: number
  /** How many more hits it serves before it is compared with its counter. */
  hitsUntilCheck: number
  readonly clock: Pick<StoreTiming, 'now'>
  /** A time on `clock` that is no later than the end of the window. */
  readonly endMs: number
}

const leftMsOf = ({ clock, endMs }: HitBlock): number => Math.floor(endMs - clock.now())

const isUsable = (block: HitBlock | undefined): block is HitBlock =>
  block !== undefined && block.count < block.highest && leftMsOf(block) > 0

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
    if (!isUsable(block)) return null
    block.hitsUntilCheck -= 1
    return this.#change(block, 1)
  }

  /** Returns whether the next hit must wait for `lowerTo`. If so, the block may then serve `hits` more. */
  startCheck(key: string, hits: number): boolean {
    const block = this.#blocks.get(key)
    if (!isUsable(block) || block.hitsUntilCheck > 0) return false
    block.hitsUntilCheck = hits
    return true
  }

  requireCheck(key: string): void {
    const block = this.#blocks.get(key)
    if (block !== undefined) block.hitsUntilCheck = 0
  }

  /**
   * Moves the unused counts down to end at the counter's value, as if they were given back and counted again. A counter that is too low to
   * contain them has been reset.
   */
  lowerTo(key: string, counted: number): void {
    const block = this.#blocks.get(key)
    if (block === undefined || !(counted < block.highest)) return
    const by = block.highest - counted
    block.highest -= by
    block.count -= by
    block.lowest = Math.max(0, block.lowest - by)
    if (block.count < 0) this.#blocks.delete(key)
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
