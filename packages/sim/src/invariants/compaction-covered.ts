import type { Effects, Input, RaftCore } from '@balsa/raft/internal'
import type { Observer } from '../world/observer.js'
import type { Life } from '../world/sim-member.js'
import { violate } from './violate.js'

/**
 * Checks that the log is compacted only below a fully durable snapshot, and that a snapshot holds the state at its own index, not a later
 * one (Raft paper, section 7).
 */
export class CompactionCovered implements Observer {
  readonly name = 'compaction-covered'
  /** For each incarnation, the last applied index of each state being snapshotted, in order. */
  readonly #cuts = new WeakMap<Life, number[]>()

  snapshotBegun(life: Life, index: number, fingerprint: string | null): void {
    const { member } = life
    // The simulator sees the store's tables on its disk. A user's machine has only its word.
    const durableIndex = life.backend === null ? life.flushedIndex : member.tables.appliedIndex
    if (fingerprint === null && durableIndex < index)
      violate(
        member.world,
        this.name,
        `a snapshot of member ${member.id} refers to its state at ${index}, which is durable only up to ${durableIndex}`,
      )
    this.#cuts.getOrInsert(life, []).push(index)
  }

  stepped(life: Life, _core: RaftCore, input: Exclude<Input, { type: 'message' }>): void {
    if (input.type !== 'snapshotTaken') return
    const cuts = this.#cuts.get(life) ?? []
    // Compare with the lowest index, because the list also holds states sent for a peer's repair, which never become snapshots.
    const index = cuts.length === 0 ? 0 : Math.min(...cuts)
    // The next snapshot may have begun already. Its index is no higher if no command was applied in between, so keep what follows.
    const own = cuts.indexOf(Math.max(...cuts.filter((cut) => cut <= input.meta.index)))
    if (index <= input.meta.index) return void cuts.splice(0, own + 1)
    violate(
      life.member.world,
      this.name,
      `member ${life.member.id} labels a snapshot with index ${input.meta.index}, but its state has applied entry ${index}`,
    )
  }

  effects({ member }: Life, _core: RaftCore, { persist }: Effects): void {
    if (persist === null || persist.compactBelow === null) return
    const { snapshotIndex } = member.disk.durableLog()
    if (persist.compactBelow <= snapshotIndex + 1 || member.damaged) return
    violate(
      member.world,
      this.name,
      `member ${member.id} drops its log below ${persist.compactBelow}, the newest snapshot on its disk ends at ${snapshotIndex}`,
    )
  }
}
