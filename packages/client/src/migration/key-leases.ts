/**
 * Maps the leases of expiring keys (machine/model/lease-ids.ts) to leases in the target that end with them. etcd's API counts whole
 * seconds, so a key can end up to a second sooner in the target.
 */
import { isKeyLease, keyLeaseId } from '@balsa/machine/internal'
import { LeaseService } from '@balsa/proto/etcdserverpb'
import { BalsaError, type Clock, type Random } from '@balsa/raft'
import type { EtcdClient } from '../etcd/etcd-client.js'

const { LeaseGrant, LeaseKeepAlive, LeaseTimeToLive } = LeaseService.methods

/** Covers the rounding, and etcd's minimum TTL. */
const ENDING_SECONDS = 2

interface Mapped {
  readonly target: bigint
  readonly seconds: number
  readonly endMs: number
}

/** Whether this is the lease of an expiring key that has ended or is about to, so that the other cluster may already lack the key. */
export const isEnding = async (client: EtcdClient, lease: bigint): Promise<boolean> =>
  isKeyLease(lease) && (await client.call(LeaseTimeToLive, { ID: lease })).TTL <= ENDING_SECONDS

export class MappedKeyLeases {
  readonly #from: EtcdClient
  readonly #to: EtcdClient
  readonly #clock: Clock
  readonly #random: Random
  readonly #mapped = new Map<bigint, Mapped>()

  constructor({ from, to, clock, random }: { from: EtcdClient; to: EtcdClient; clock: Clock; random: Random }) {
    this.#from = from
    this.#to = to
    this.#clock = clock
    this.#random = random
  }

  get size(): number {
    return this.#mapped.size
  }

  /** Returns the target lease for a put, or null if the key has ended. It asks the source each time, because a put can renew the lease. */
  async of(source: bigint): Promise<bigint | null> {
    const { TTL: seconds } = await this.#from.call(LeaseTimeToLive, { ID: source })
    if (seconds <= 0) return null
    const endMs = this.#clock.now() + 1000 * seconds
    const known = this.#mapped.get(source)
    if (known !== undefined && known.endMs >= endMs) return known.target
    const isRenewed = known?.seconds === seconds && (await this.#to.call(LeaseKeepAlive, { ID: known.target })).TTL > 0
    const target = isRenewed ? known.target : await this.#grant(source, seconds)
    this.#mapped.set(source, { target, seconds, endMs })
    return target
  }

  /** Call it when the target has lost one of the leases. */
  forget(): void {
    this.#mapped.clear()
  }

  async #grant(ID: bigint, TTL: number): Promise<bigint> {
    try {
      await this.#to.call(LeaseGrant, { ID, TTL }, { repeatable: true })
      return ID
    } catch (error) {
      if (!(error instanceof BalsaError) || error.code !== 'LEASE_EXISTS') throw error
      return this.#grant(keyLeaseId(Math.floor(this.#random.next() * 2 ** 40)), TTL)
    }
  }
}
