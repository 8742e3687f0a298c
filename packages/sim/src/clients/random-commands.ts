import {
  type Command,
  type Compare,
  COMPARE_RESULTS,
  keyFromString,
  type KeyRange,
  type RangeRequest,
  SORT_TARGETS,
  type Txn,
  type TxnOperation,
  type WriteCommand,
} from '@balsa/machine/internal'
import type { SeededRandom } from '@balsa/raft'

/** The keys to draw from. They are few, so that commands collide, and include the bytes that are special in range bounds. */
const KEYS = ['a', 'a\0', 'ab', 'b', 'b\u00ff', '\u00ff', 'c']
const LEASES = [7n, 8n, -9n]
const TTLS_MS = [1, 1000, 2500, 8000]

/** Draws commands and range requests from the data model, with revisions near the current one. */
export class RandomCommands {
  readonly #random: SeededRandom
  readonly #currentRevision: () => number

  constructor(random: SeededRandom, currentRevision: () => number) {
    this.#random = random
    this.#currentRevision = currentRevision
  }

  command(): Command {
    const random = this.#random
    const stamp = null
    const draw = random.int(36)
    if (draw >= 33) return { type: 'batch', stamp, writes: Array.from({ length: 1 + random.int(5) }, () => this.#writeOfBatch()) }
    if (draw < 8) return { type: random.pick(['put', 'append'] as const), stamp, key: this.#key(), value: this.#value() }
    if (draw < 10) return { type: 'delete', stamp, key: this.#key() }
    if (draw < 11) return { type: 'compact', stamp, revision: this.#revision() }
    if (draw < 14) return { type: 'leaseGrant', stamp, lease: random.pick(LEASES), ttlMs: random.int(3000) }
    if (draw < 16) return { type: random.pick(['leaseRevoke', 'leaseKeepAlive'] as const), stamp, lease: random.pick(LEASES) }
    const ttlMs = random.pick(TTLS_MS)
    if (draw < 20) return { type: 'put', stamp, key: this.#key(), value: this.#value(), ttlMs }
    if (draw < 21) return { type: 'acquire', stamp, key: this.#key(), value: this.#value(), ttlMs, lease: random.pick(LEASES) }
    return { type: 'txn', stamp, txn: this.#txn(2) }
  }

  request(): RangeRequest {
    const random = this.#random
    const sometimes = (share: number): number => (random.bool(share) ? this.#revision() : 0)
    return {
      ...this.#range(),
      limit: random.int(5),
      revision: sometimes(0.4),
      sortTarget: random.pick(SORT_TARGETS),
      descending: random.bool(),
      keysOnly: random.bool(0.3),
      countOnly: random.bool(0.15),
      counted: random.bool(),
      minModRevision: sometimes(0.15),
      maxModRevision: sometimes(0.15),
      minCreateRevision: sometimes(0.15),
      maxCreateRevision: sometimes(0.15),
    }
  }

  #writeOfBatch(): WriteCommand {
    const [stamp, key, ttlMs] = [null, this.#key(), this.#random.pick(TTLS_MS)]
    const touch = { type: 'put', key, value: null, lease: 0n, previous: false, ttlMs } as const
    const isStored = { key, rangeEnd: new Uint8Array(0), result: 'greater', target: 'version', operand: this.#random.int(3) } as const
    return this.#random.pick<WriteCommand>([
      { type: 'put', stamp, key, value: this.#value() },
      { type: 'put', stamp, key, value: this.#value(), ttlMs },
      { type: 'delete', stamp, key },
      { type: 'txn', stamp, txn: { compares: [], success: [touch], failure: [] } },
      { type: 'txn', stamp, txn: { compares: [isStored], success: [{ ...touch, value: this.#value() }], failure: [] } },
    ])
  }

  #txn(depth: number): Txn {
    const operations = (): TxnOperation[] => Array.from({ length: this.#random.int(4) }, () => this.#operation(depth))
    return { compares: Array.from({ length: this.#random.int(3) }, () => this.#compare()), success: operations(), failure: operations() }
  }

  #operation(depth: number): TxnOperation {
    const random = this.#random
    const draw = random.int(depth > 0 ? 11 : 10)
    if (draw === 10) return { type: 'txn', txn: this.#txn(depth - 1) }
    if (draw < 3) return { type: 'range', request: this.request() }
    if (draw < 4) return { type: 'delete', ...this.#range(), previous: random.bool() }
    if (draw < 6) return { type: 'append', key: this.#key(), value: this.#value() }
    const lease = random.pick([null, 0n, 0n, ...LEASES])
    const expiry = lease === 0n && random.bool() ? { ttlMs: random.pick(TTLS_MS) } : {}
    return { type: 'put', key: this.#key(), value: random.bool(0.15) ? null : this.#value(), lease, ...expiry, previous: random.bool() }
  }

  #compare(): Compare {
    const random = this.#random
    const common = { ...this.#range(), result: random.pick(COMPARE_RESULTS) }
    const target = random.pick(['version', 'createRevision', 'modRevision', 'lease', 'value'] as const)
    if (target === 'value') return { ...common, target, operand: this.#value() }
    if (target === 'lease') return { ...common, target, operand: random.pick([0n, ...LEASES]) }
    return { ...common, target, operand: target === 'version' ? random.int(4) : random.pick([0, this.#revision()]) }
  }

  #range(): KeyRange {
    return { key: this.#key(), rangeEnd: this.#random.bool(0.3) ? this.#key() : keyFromString(this.#random.pick(['', '\0'])) }
  }

  #revision(): number {
    return Math.max(1, this.#currentRevision() + 2 - this.#random.int(20))
  }

  #key(): Uint8Array {
    return keyFromString(this.#random.pick(KEYS))
  }

  #value(): Uint8Array {
    return Uint8Array.from({ length: this.#random.int(5) }, () => this.#random.pick([0, 1, 255]))
  }
}
