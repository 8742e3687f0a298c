import { type CommandResult, hasRun, hasSucceeded, type WriteStamp } from '@balsa/machine/internal'
import type { ClientSession } from './client-session.js'

/** The earlier writes without which the cluster skips a write: that of an update, and a plain one. */
export interface Predecessors {
  readonly update: ChainLink | null
  readonly write: ChainLink | null
}

const NONE: Predecessors = { update: null, write: null }

/**
 * One of several writes that are in flight together, each of which may be applied only if those before it have had their effect.
 *
 * Conditions on keys cannot say that. Ann's update writes 8 if `stock` is unchanged, and Bob's then writes 7 if it is 8. Another process
 * writes 8 first. Ann's write fails, but Bob's condition holds, and he would pass her. So his write names hers, and the cluster skips it.
 */
export class ChainLink {
  readonly kind: keyof Predecessors
  /** Whether later writes may be applied, or null until the response. An update needs its conditions to hold, and a plain write to run. */
  holds: boolean | null = null
  #predecessors: Predecessors
  #session: ClientSession | null = null
  #sequence = 0

  constructor(kind: keyof Predecessors, predecessors: Predecessors) {
    this.kind = kind
    this.#predecessors = predecessors
  }

  /** Records that the write is sent with this sequence number, and returns what its stamp must add. */
  send(session: ClientSession, sequence: number): Pick<WriteStamp, 'dependsOn' | 'follows'> {
    this.#session = session
    this.#sequence = sequence
    const { update, write } = this.#predecessors
    const numberOf = (link: ChainLink): number => (link.#session === session ? link.#sequence : 0)
    return {
      ...(update !== null && update.holds !== true && { dependsOn: numberOf(update) }),
      ...(write !== null && write.holds !== true && { follows: numberOf(write) }),
    }
  }

  /** Takes a result that the session has recorded. */
  answered(result: CommandResult): void {
    this.holds = this.kind === 'update' ? hasSucceeded(result) : hasRun(result)
    this.#predecessors = NONE
  }
}
