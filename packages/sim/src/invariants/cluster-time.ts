import { type Effects, EntryType, type RaftCore } from '@balsa/raft'
import type { Observer } from '../world/observer.js'
import type { Life } from '../world/sim-member.js'
import { violate } from './violate.js'

/**
 * A leader goes on from the cluster time of the entry before its first one. So no more cluster time lies between two entries of a log than
 * has really passed between them, and that is why leases and sessions never end early.
 */
export class ClusterTime implements Observer {
  readonly name = 'cluster-time'
  /** By term, then by index. */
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
