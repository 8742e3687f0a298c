import { type Effects, EntryType, type RaftCore } from '@balsa/raft/internal'
import type { Observer } from '../world/observer.js'
import type { Life } from '../world/sim-member.js'
import { violate } from './violate.js'

/**
 * Checks that a new leader continues from the cluster time of the preceding entry. Cluster time between two entries therefore never exceeds
 * real time, so leases and sessions never expire early.
 */
export class ClusterTime implements Observer {
  readonly name = 'cluster-time'
  /** The cluster time of each entry, by term and then by index. */
  readonly #times = new Map<number, Map<number, number>>()

  effects(life: Life, core: RaftCore, { persist }: Effects): void {
    for (const { index, term, type, timeMs } of persist?.entries ?? []) {
      const times = this.#times.get(term) ?? new Map<number, number>()
      this.#times.set(term, times.set(index, timeMs))
      if (type !== EntryType.noop) continue
      const beforeMs = this.#times.get(core.termAt((index - 1) as never) ?? 0)?.get(index - 1)
      if (beforeMs !== undefined && timeMs !== beforeMs)
        violate(life.member.world, this.name, `term ${term} begins at ${timeMs} ms with entry ${index}, the one before has ${beforeMs} ms`)
    }
  }
}
