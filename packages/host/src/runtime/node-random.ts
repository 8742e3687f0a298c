import { randomBytes } from 'node:crypto'
import type { Random } from '@balsa/raft'

const POOL_BYTES = 1024
const BYTES_PER_DRAW = 4
const TWO_32 = 0x1_0000_0000

/** Random numbers from the system's generator, so that members that start together draw different election timeouts. */
export class NodeRandom implements Random {
  #pool = randomBytes(POOL_BYTES)
  #used = 0

  next(): number {
    if (this.#used === POOL_BYTES) {
      this.#pool = randomBytes(POOL_BYTES)
      this.#used = 0
    }
    const value = this.#pool.readUInt32LE(this.#used)
    this.#used += BYTES_PER_DRAW
    return value / TWO_32
  }
}
