import { NumberMap } from '@balsa/util/internal'
import type { CommandResult } from '../model/result.js'

/** How one session differs from its rows in the tables. */
export interface SessionChange<Session> {
  readonly id: number
  /** The live object, or null if the session has ended. */
  session: Session | null
  /** The sequence numbers of the results that are still in the tables, but no longer in memory. */
  readonly dropped: number[]
  /** The results that are in memory, but not yet in the tables. */
  readonly added: NumberMap<CommandResult>
}

/** Writing this many response bytes takes about as long as writing one row. */
const RESPONSE_BYTES_PER_ROW = 4096

const rowsOf = (responseBytes: number): number => 1 + Math.floor(responseBytes / RESPONSE_BYTES_PER_ROW)

/** The difference between the sessions in memory and in the tables. A result that is acknowledged before it is written leaves no trace. */
export class SessionChanges<Session> {
  readonly byId = new Map<number, SessionChange<Session>>()
  #rows = 0
  /** A batch has many writes of one session, and a Map is slow to hash an id of 53 bits. */
  #latest: SessionChange<Session> | undefined

  /** The work of writing the changes, in rows. A result with large responses counts as several. */
  get rows(): number {
    return this.#rows
  }

  setSession(id: number, session: Session | null): void {
    this.#of(id).session = session
  }

  addResult(id: number, sequence: number, result: CommandResult, responseBytes: number): void {
    this.#of(id).added.set(sequence, result)
    this.#rows += rowsOf(responseBytes)
  }

  dropResult(id: number, sequence: number, responseBytes: number): void {
    const { added, dropped } = this.#of(id)
    if (added.delete(sequence)) this.#rows -= rowsOf(responseBytes)
    else {
      dropped.push(sequence)
      this.#rows += 1
    }
  }

  /** A session is set before its results change, unless it is ending. So a new entry starts as an ended session. */
  #of(id: number): SessionChange<Session> {
    let change = this.#latest?.id === id ? this.#latest : this.byId.get(id)
    if (change === undefined) {
      change = { id, session: null, dropped: [], added: new NumberMap() }
      this.byId.set(id, change)
      this.#rows += 1
    }
    this.#latest = change
    return change
  }
}
