import type { Effects, Input, RaftCore } from '@balsa/raft/internal'
import type { Observer } from '../world/observer.js'
import type { Life } from '../world/sim-member.js'
import type { Ledger } from './ledger.js'
import { violate } from './violate.js'

/**
 * Checks that a read index covers everything committed when the read was requested (thesis, section 6.4). This is stricter and cheaper than
 * checking client histories, which show a stale index only if the same key was written in the gap.
 */
export class ReadFreshness implements Observer {
  readonly name = 'read-freshness'
  readonly #ledger: Ledger
  /** For each incarnation and read, the committed index when the read was requested. */
  readonly #asked = new WeakMap<Life, Map<number, number>>()

  constructor(ledger: Ledger) {
    this.#ledger = ledger
  }

  stepped(life: Life, _core: RaftCore, input: Exclude<Input, { type: 'message' }>): void {
    if (input.type !== 'read') return
    const asked = this.#asked.getOrInsertComputed(life, () => new Map())
    asked.set(input.ref, this.#ledger.committedIndex)
  }

  effects(life: Life, core: RaftCore, { reads }: Effects): void {
    if (reads.length === 0) return
    const asked = this.#asked.get(life)
    for (const outcome of reads) {
      const committed = asked?.get(outcome.ref) ?? 0
      asked?.delete(outcome.ref)
      if (!('index' in outcome) || outcome.index >= committed) continue
      violate(
        life.member.world,
        this.name,
        `${core.role} ${life.member.id} gives index ${outcome.index} to a read, but ${committed} was committed when the read was requested`,
      )
    }
  }
}
