/**
 * Maps the leases that users have granted to leases in the target, with the same ids where those are free. A target lease is renewed as
 * long as its source lease lives. When the migration ends it has its full TTL, within which its holder must reconnect to the target.
 */
import { keyToString } from '@balsa/machine/internal'
import { LeaseService } from '@balsa/proto/etcdserverpb'
import { BalsaError, type Clock, type Random, type Timer } from '@balsa/raft'
import type { EtcdClient } from '../etcd/etcd-client.js'

const { LeaseGrant, LeaseKeepAlive, LeaseTimeToLive } = LeaseService.methods

const POLL_MS = 500
/** A lease is renewed after this fraction of its TTL. */
const RENEWED_AFTER = 1 / 3
/** When TTLs are compared, any below this many seconds counts as this many, because etcd raises short TTLs to a minimum of its own. */
const MIN_TTL = 5

export interface MappedLeasesOptions {
  readonly from: EtcdClient
  readonly to: EtcdClient
  readonly clock: Clock
  readonly random: Random
  /** Whether a key is being migrated. */
  readonly moves: (key: Uint8Array) => boolean
}

interface Mapped {
  readonly source: bigint
  readonly target: bigint
  readonly ttlMs: number
  renewAtMs: number
}

export class MappedLeases {
  readonly #from: EtcdClient
  readonly #to: EtcdClient
  readonly #clock: Clock
  readonly #random: Random
  readonly #moves: (key: Uint8Array) => boolean
  readonly #mapped = new Map<bigint, Promise<Mapped | null>>()
  #timer: Timer | null = null
  #stopped = false

  constructor({ from, to, clock, random, moves }: MappedLeasesOptions) {
    this.#from = from
    this.#to = to
    this.#clock = clock
    this.#random = random
    this.#moves = moves
  }

  /** The number of source leases found. */
  get size(): number {
    return this.#mapped.size
  }

  /**
   * Returns the target lease for a source lease. Returns 0 if `source` is 0 or has expired, in which case its keys will soon be deleted.
   * `earlier` is the target lease that a previous run of the migration chose.
   */
  async of(source: bigint, earlier = 0n): Promise<bigint> {
    if (source === 0n) return 0n
    const known = this.#mapped.get(source)
    const mapping = known ?? this.#map(source, earlier)
    if (known === undefined) this.#mapped.set(source, mapping)
    try {
      return (await mapping)?.target ?? 0n
    } catch (error) {
      this.#mapped.delete(source)
      throw error
    }
  }

  /** Renews every lease to its full TTL. A lease that has expired only in the target is granted again when it is next needed. */
  renewAll(): Promise<void> {
    return this.#renewDue(Number.POSITIVE_INFINITY)
  }

  /** Stops renewing the target's leases. */
  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
  }

  async #map(source: bigint, earlier: bigint): Promise<Mapped | null> {
    const { TTL, grantedTTL } = await this.#from.call(LeaseTimeToLive, { ID: source })
    if (TTL < 0) return null
    let target = earlier === 0n ? source : earlier
    while (earlier === 0n && !(await this.#grant(target, grantedTTL))) target = BigInt(1 + Math.floor(this.#random.next() * 2 ** 52))
    this.#startRenewing()
    return { source, target, ttlMs: grantedTTL * 1000, renewAtMs: this.#clock.now() }
  }

  /** Grants a lease in the target. Returns false if an unrelated lease has the id, which is likely if both clusters are Balsa. */
  async #grant(ID: bigint, TTL: number): Promise<boolean> {
    try {
      await this.#to.call(LeaseGrant, { ID, TTL }, { repeatable: true })
      return true
    } catch (error) {
      if (!(error instanceof BalsaError) || error.code !== 'LEASE_EXISTS') throw error
    }
    // Reuse the existing lease if it looks like ours: it may come from an earlier run, or from a grant whose response was lost.
    const { grantedTTL, keys } = await this.#to.call(LeaseTimeToLive, { ID, keys: true })
    if (Math.max(MIN_TTL, grantedTTL) !== Math.max(MIN_TTL, TTL)) return false
    const outside = keys.filter((key) => !this.#moves(key))
    if (outside.length === 0) return true
    // The lease has keys outside this migration, perhaps from migrating another prefix. Reuse it if the source lease has one of them too.
    const ofSource = new Set((await this.#from.call(LeaseTimeToLive, { ID, keys: true })).keys.map(keyToString))
    return outside.some((key) => ofSource.has(keyToString(key)))
  }

  #startRenewing(): void {
    if (this.#timer !== null || this.#stopped) return
    const poll = (): void => {
      void this.#renewDue(0).finally(() => {
        if (!this.#stopped) this.#timer = this.#clock.setTimer(POLL_MS, poll)
      })
    }
    this.#timer = this.#clock.setTimer(POLL_MS, poll)
  }

  async #renewDue(withinMs: number): Promise<void> {
    for (const mapping of [...this.#mapped.values()]) {
      const mapped = await mapping.catch(() => null)
      if (mapped === null || this.#stopped || mapped.renewAtMs > this.#clock.now() + withinMs) continue
      // A failed renewal is retried at the next poll.
      await this.#renew(mapped).catch(() => undefined)
    }
  }

  async #renew(mapped: Mapped): Promise<void> {
    const { TTL } = await this.#from.call(LeaseTimeToLive, { ID: mapped.source })
    if (TTL < 0) return void this.#mapped.set(mapped.source, Promise.resolve(null))
    const kept = await this.#to.call(LeaseKeepAlive, { ID: mapped.target })
    mapped.renewAtMs = this.#clock.now() + mapped.ttlMs * RENEWED_AFTER
    // The lease and its keys have expired in the target. The next full key scan finds the missing keys.
    if (kept.TTL <= 0) this.#mapped.delete(mapped.source)
  }
}
