import { randomInt } from 'node:crypto'
import type { KeyValueStore } from '@balsa/kv'
import { isKeyLease, keyLeaseId, MIN_LEASE_TTL_MS } from '@balsa/machine/internal'
import { BalsaError } from '@balsa/raft'
import type { ImportRecord } from './import-record.js'

/** Bounds the lease cache. Once the cache overflows, keys that shared a lease in the export may get separate leases. */
const MAX_REMEMBERED_LEASES = 100_000

const namesKeyLease = (exported: string): boolean => /^[0-9a-f]{16}$/.test(exported) && isKeyLease(BigInt(`0x${exported}`))

/** Grants one new lease for each lease in the export, so that keys that shared a lease still expire together. */
export class ImportLeases {
  readonly #store: Pick<KeyValueStore, 'grantLease'>
  readonly #leases = new Map<string, Promise<bigint>>()
  /** The cache for per-key leases, which each hold one key's TTL. In the same cache, their number would evict the shared leases. */
  readonly #keyLeases = new Map<string, Promise<bigint>>()

  constructor(store: Pick<KeyValueStore, 'grantLease'>) {
    this.#store = store
  }

  async expiryOf({ ttlMs, lease }: Pick<ImportRecord, 'ttlMs' | 'lease'>): Promise<{ readonly lease?: bigint; readonly ttlMs?: number }> {
    if (ttlMs === null) return { lease: 0n }
    // A grant would round a short TTL up.
    if (lease === null || (ttlMs < MIN_LEASE_TTL_MS && namesKeyLease(lease))) return { ttlMs }
    const remembered = this.#mapFor(lease)
    const granted = remembered.get(lease) ?? this.#grant(lease, ttlMs)
    if (remembered.size >= MAX_REMEMBERED_LEASES) remembered.clear()
    remembered.set(lease, granted)
    return { lease: await granted }
  }

  forget({ lease }: Pick<ImportRecord, 'lease'>): void {
    if (lease !== null) this.#mapFor(lease).delete(lease)
  }

  #mapFor(exported: string): Map<string, Promise<bigint>> {
    return namesKeyLease(exported) ? this.#keyLeases : this.#leases
  }

  /** Grants a lease for `exported`. A per-key lease stays a per-key lease, so that cluster downtime still counts towards its TTL. */
  async #grant(exported: string, ttlMs: number): Promise<bigint> {
    try {
      return (await this.#store.grantLease(ttlMs, namesKeyLease(exported) ? { id: keyLeaseId(randomInt(2 ** 40)) } : {})).id
    } catch (error) {
      if (error instanceof BalsaError && error.code === 'LEASE_EXISTS') return this.#grant(exported, ttlMs)
      throw error
    }
  }
}
