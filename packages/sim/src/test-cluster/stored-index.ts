import type { AppliedCommand } from '@balsa/raft'
import { violate } from '../invariants/violate.js'
import type { Observer } from '../world/observer.js'
import type { Life } from '../world/sim-member.js'

/** Checks that a state on disk starts as it was at the index that it reports. Otherwise the replica would repeat or skip commands. */
export class StoredIndex implements Observer {
  readonly name = 'state-machine-safety'
  /** The fingerprint of the empty state and after each command, by ascending index. */
  readonly #states: { readonly index: number; readonly fingerprint: string }[] = []

  applied(_life: Life, { index }: AppliedCommand, fingerprint: string): void {
    if (index > (this.#states.at(-1)?.index ?? Infinity)) this.#states.push({ index, fingerprint })
  }

  /** Called with each machine on disk before its replica starts. */
  check({ member }: Life, index: number, fingerprintOf: () => string): void {
    // An interrupted restore may leave any state, because the replica restores again.
    if (index < member.disk.durableLog().snapshotIndex) return
    const fingerprint = fingerprintOf()
    if (this.#states.length === 0) this.#states.push({ index: 0, fingerprint })
    const expected = this.#states.findLast((state) => state.index <= index)?.fingerprint
    if (fingerprint === expected) return
    const found = `member ${member.id} starts with appliedIndex ${index} in state ${fingerprint}, but the state at that index was ${expected}`
    violate(member.world, this.name, `${found}. Store the index in the same transaction as the rows`)
  }
}
