import type { ClientSession } from './client-session.js'

/**
 * One of several transactions that are in flight together, each of which may be applied only if the one before it has succeeded. Conditions
 * on keys cannot say that: another client may write the very value that the earlier transaction has failed to write.
 */
export class ChainLink {
  /** Set when the response has shown that the transaction's conditions held. */
  hasSucceeded = false
  readonly #previous: ChainLink | null
  #session: ClientSession | null = null
  #sequence = 0

  constructor(previous: ChainLink | null) {
    this.#previous = previous
  }

  /** Records that the transaction is sent with this sequence number, and returns what its stamp must add. */
  send(session: ClientSession, sequence: number): { readonly dependsOn?: number } {
    this.#session = session
    this.#sequence = sequence
    const previous = this.#previous
    if (previous === null || previous.hasSucceeded) return {}
    return { dependsOn: previous.#session === session ? previous.#sequence : 0 }
  }
}
