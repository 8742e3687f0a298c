import type { WriteStamp } from '../../model/command.js'
import { hasRun, hasSucceeded } from '../../model/dependencies.js'
import type { CommandResult } from '../../model/result.js'
import type { ClientSession } from './client-session.js'

/** The earlier writes without which the cluster skips a write: that of an update, and a plain one. */
export interface Predecessors {
  readonly update: ChainLink | null
  readonly write: ChainLink | null
}

const NONE: Predecessors = { update: null, write: null }

/**
 * One of several writes that are in flight together, each of which may be applied only if those before it have had their effect. Conditions
 * on keys cannot say that: another client may write the very value that an earlier update has failed to write.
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
