/**
 * Leases of the target that stand for those of the source: with the same ids where they are free, and kept alive for as long as those of
 * the source live. When the migration ends they have their whole time again, in which whoever holds them has to come.
 */
import { keyToString } from '@balsa/kv'
import { LeaseService } from '@balsa/proto/etcdserverpb'
import { BalsaError, type Clock, type Random, type Timer } from '@balsa/raft'
import type { EtcdClient } from '../etcd/etcd-client.js'

const { LeaseGrant, LeaseKeepAlive, LeaseTimeToLive } = LeaseService.methods

const LOOK_MS = 500
/** Renewed when so much of its time has passed. */
const RENEWED_AFTER = 1 / 3
/** A cluster of etcd grants a few seconds at least, whatever is asked for. */
const LEAST_TTL = 5

export interface MappedLeasesOptions {
  readonly from: EtcdClient
  readonly to: EtcdClient
  readonly clock: Clock
  readonly random: Random
  /** Whether a key is among those that move. */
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

  /** So many were found. */
  get size(): number {
    return this.#mapped.size
  }

  /**
   * The lease of the target for one of the source; 0 for none, and for one that has ended: then its keys go soon, too. `earlier`: the one
   * that an earlier run has taken for it.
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

  /** Each gets its whole time. Those that have ended in the target before those of the source are made anew when they are needed. */
  renewAll(): Promise<void> {
    return this.#renewDue(Number.POSITIVE_INFINITY)
  }

  /** From now on time goes on for the leases of the target. */
  stop(): void {
    this.#stopped = true
    this.#timer?.cancel()
  }

  async #map(source: bigint, earlier: bigint): Promise<Mapped | null> {
    const { TTL, grantedTTL } = await this.#from.call(LeaseTimeToLive, { ID: source })
    if (TTL < 0) return null
    let target = earlier === 0n ? source : earlier
    while (earlier === 0n && !(await this.#grant(target, grantedTTL))) target = BigInt(1 + Math.floor(this.#random.next() * 2 ** 52))
    this.#keep()
    return { source, target, ttlMs: grantedTTL * 1000, renewAtMs: this.#clock.now() }
  }

  /** False: it is somebody else's. Clusters of Balsa choose small ids, so two of them have the same ones. */
  async #grant(ID: bigint, TTL: number): Promise<boolean> {
    try {
      await this.#to.call(LeaseGrant, { ID, TTL }, { repeatable: true })
      return true
    } catch (error) {
      if (!(error instanceof BalsaError) || error.code !== 'LEASE_EXISTS') throw error
    }
    // It may be that of an earlier run, or of a lost answer.
    const { grantedTTL, keys } = await this.#to.call(LeaseTimeToLive, { ID, keys: true })
    if (Math.max(LEAST_TTL, grantedTTL) !== Math.max(LEAST_TTL, TTL)) return false
    const outside = keys.filter((key) => !this.#moves(key))
    if (outside.length === 0) return true
    // Or that of a run for another prefix: then it has a key that it has in the source, too.
    const ofSource = new Set((await this.#from.call(LeaseTimeToLive, { ID, keys: true })).keys.map(keyToString))
    return outside.some((key) => ofSource.has(keyToString(key)))
  }

  #keep(): void {
    if (this.#timer !== null || this.#stopped) return
    const look = (): void => {
      void this.#renewDue(0).finally(() => {
        if (!this.#stopped) this.#timer = this.#clock.setTimer(LOOK_MS, look)
      })
    }
    this.#timer = this.#clock.setTimer(LOOK_MS, look)
  }

  async #renewDue(withinMs: number): Promise<void> {
    for (const mapping of [...this.#mapped.values()]) {
      const mapped = await mapping.catch(() => null)
      if (mapped === null || this.#stopped || mapped.renewAtMs > this.#clock.now() + withinMs) continue
      // Whoever cannot be asked now is asked again.
      await this.#renew(mapped).catch(() => undefined)
    }
  }

  async #renew(mapped: Mapped): Promise<void> {
    const { TTL } = await this.#from.call(LeaseTimeToLive, { ID: mapped.source })
    if (TTL < 0) return void this.#mapped.set(mapped.source, Promise.resolve(null))
    const kept = await this.#to.call(LeaseKeepAlive, { ID: mapped.target })
    mapped.renewAtMs = this.#clock.now() + mapped.ttlMs * RENEWED_AFTER
    // It has ended in the target, and its keys with it: the next look at all keys finds that.
    if (kept.TTL <= 0) this.#mapped.delete(mapped.source)
  }
}
