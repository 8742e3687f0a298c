/** The base of the test clusters in `raft` and `service`, which import it as `virtual-cluster`. */
import {
  asMemberId,
  crc32,
  type FileSystem,
  ManualClock,
  type Member,
  type MemoryFileSystem,
  MemoryNetwork,
  SeededRandom,
} from '@balsa/raft'
import { Lifecycle, type LifecycleOptions, type MemberFront } from '@balsa/raft/internal'

type Options<Parts> = LifecycleOptions<Parts, MemberFront>

export const CLUSTER_ID = 7
const ignore = (): void => undefined
const LOGGER = { info: ignore, warn: ignore, error: ignore }

/** A stub. `Lifecycle` calls it only to grow a single node or to announce an address, and these members do neither. */
const FRONT: MemberFront = { changeMembership: () => Promise.reject(new Error('the lifecycle of a test member changed the membership')) }

export const memberOf = (id: number): Member => ({
  id: asMemberId(id),
  name: `n${id}`,
  address: `peer:${id}`,
  clientAddress: `client:${id}`,
})

export const storeIn = (fileSystem: FileSystem) => ({ fileSystem, directory: '/data', crc32 })

interface WithDisk {
  readonly fileSystem: MemoryFileSystem
}

/** Holds every fsync of these members until the returned function is called. */
export function holdSyncs(...members: readonly WithDisk[]): () => void {
  let release = ignore
  const held = new Promise<void>((resolve) => (release = resolve))
  for (const { fileSystem } of members) fileSystem.beforeSync = () => held
  return release
}

/** A virtual clock and an in-memory network. A run depends only on its seed. */
export class VirtualCluster {
  readonly clock = new ManualClock()
  readonly random: SeededRandom
  readonly network: MemoryNetwork

  constructor(seed = 1) {
    this.random = new SeededRandom(seed)
    this.network = new MemoryNetwork(this.clock, this.random.fork(), { minDelayMs: 1, maxDelayMs: 3 })
  }

  /** Builds a member with the production wiring, not yet started. `initialIds` is empty for a member that joins. */
  lifecycleOf<Parts>(
    id: number,
    initialIds: readonly number[],
    { fileSystem, ...options }: Pick<Options<Parts>, 'fileSystem' | 'open'> & Partial<Options<Parts>>,
  ): Lifecycle<Parts, MemberFront> {
    const { id: memberId, name } = memberOf(id)
    return new Lifecycle<Parts, MemberFront>({
      ...storeIn(fileSystem),
      clock: this.clock,
      random: this.random,
      logger: LOGGER,
      kind: 'replica',
      identity: { clusterId: CLUSTER_ID, memberId },
      name,
      members: initialIds.map(memberOf),
      network: {
        createTransport: () => this.network.transport(memberId),
        aloneAfterMs: () => 0,
        probe: async () => ({ type: 'unreachable', reason: 'no peer port' }),
      },
      serve: () => FRONT,
      ...options,
    })
  }

  slowSyncs({ fileSystem }: WithDisk, ms: number): void {
    fileSystem.beforeSync = () => new Promise((resolve) => this.clock.setTimer(ms, resolve))
  }

  run<T>(work: Promise<T>, limitMs?: number): Promise<T> {
    return this.clock.settled(work, limitMs)
  }

  until(condition: () => boolean, limitMs?: number): Promise<void> {
    return this.clock.until(condition, limitMs)
  }
}
