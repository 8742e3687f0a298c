import type { Effects, Input, RaftCore } from '@balsa/raft/internal'
import type { Observer } from '../world/observer.js'
import type { Life } from '../world/sim-member.js'
import { violate } from './violate.js'

/** Checks that a leader accepts no proposals during a leadership transfer, or its target might never catch up (thesis, section 3.10). */
export class TransferQuiet implements Observer {
  readonly name = 'transfer-quiet'
  /** Each incarnation's pending transfer, and the proposals that arrived during it. */
  readonly #running = new WeakMap<Life, { readonly ref: number; readonly mustRefuse: Set<number> }>()

  stepped(life: Life, core: RaftCore, input: Exclude<Input, { type: 'message' }>): void {
    if (input.type === 'transfer') {
      // `core.role` is the role after this step. A transfer request never makes a member leader, so it also led before the step.
      if (core.role === 'leader' && !this.#running.has(life)) this.#running.set(life, { ref: input.ref, mustRefuse: new Set() })
    } else if (input.type === 'propose') {
      const running = this.#running.get(life)
      if (running !== undefined) for (const { ref } of input.proposals) running.mustRefuse.add(ref)
    }
  }

  moved(life: Life, core: RaftCore): void {
    if (core.role !== 'leader') this.#running.delete(life)
  }

  effects(life: Life, _core: RaftCore, { proposals, transfers }: Effects): void {
    const running = this.#running.get(life)
    if (running === undefined) return
    // Skip the batch in which the transfer ends, because the effects do not show whether a proposal came before or after the end.
    if (transfers.some(({ ref }) => ref === running.ref)) {
      this.#running.delete(life)
      return
    }
    for (const outcome of proposals) {
      if ('index' in outcome && running.mustRefuse.has(outcome.ref))
        violate(life.member.world, this.name, `leader ${life.member.id} takes entry ${outcome.index} while it transfers its leadership`)
    }
    running.mustRefuse.clear()
  }
}
