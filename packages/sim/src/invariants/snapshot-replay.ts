import type { Observer } from '../world/observer.js'
import type { Life } from '../world/sim-member.js'
import { violate } from './violate.js'

/**
 * Checks that a state restored from a snapshot, including its sessions, equals the state from replaying the log up to that index (paper,
 * section 7; thesis, section 6.3).
 */
export class SnapshotReplay implements Observer {
  readonly name = 'snapshot-replay'
  /** The fingerprint of each snapshot's state, by index. */
  readonly #cuts = new Map<number, string>()
  readonly #states = new Set<string>()

  /** An `index` of 0 means that the state machine has applied nothing since it was restored, so its index is unknown. */
  snapshotBegun(life: Life, index: number, fingerprint: string | null): void {
    // Do not record a diverged state as valid. Any member that restores it then causes a violation.
    if (fingerprint === null || life.member.repair.isDiverged) return
    this.#states.add(fingerprint)
    if (index === 0) return
    const known = this.#cuts.get(index)
    if (known !== undefined && known !== fingerprint) {
      violate(
        life.member.world,
        this.name,
        `member ${life.member.id} took a snapshot at ${index} in state ${fingerprint}, another member in state ${known}`,
      )
    }
    this.#cuts.set(index, fingerprint)
  }

  stateShared(life: Life, index: number, fingerprint: string): void {
    this.snapshotBegun(life, index, fingerprint)
  }

  restored(life: Life, fingerprint: string): void {
    const meta = life.core?.snapshotMeta ?? null
    life.member.world.trace.add(life.member.world.nowMs, life.member.id, 'restored', 0, meta?.index ?? 0)
    if (life.core !== null) life.member.world.coverage.hit('snapshot installed')
    // A witness holds no state.
    if (life.member.isWitness) return
    if (this.#states.size === 0 || this.#states.has(fingerprint)) return
    // A member that starts without a snapshot restores the empty state.
    if (life.core === null && life.member.disk.durableLog().snapshotIndex === 0) return
    violate(life.member.world, this.name, `member ${life.member.id} restored a state that matches no snapshot: ${fingerprint}`)
  }
}
