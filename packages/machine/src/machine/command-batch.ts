import type { AppliedCommand } from '@balsa/raft'
import { type Command, decodeOrStop } from '../model/command.js'
import type { CommandResult } from '../model/result.js'

export interface DecodedEntry {
  readonly entry: AppliedCommand
  /** Null if the bytes do not decode. */
  readonly command: Command | null
}

/**
 * Iterates over the commands of one `apply` call until they are done or the time is up. A command's cost is unpredictable, because even a
 * put may expire leases or remove old revisions. So the time is checked after each one, and each is decoded only when it is next.
 */
export class CommandBatch {
  readonly results: CommandResult[] = []
  /** The log index of the last entry, whether or not it gets applied. */
  readonly lastIndex: number
  /** The next command to apply, or null when the batch is finished. */
  next: DecodedEntry | null
  readonly #entries: readonly AppliedCommand[]
  readonly #isTimeUp: (() => boolean) | undefined
  readonly #maxVersion: number | undefined

  /** Throws NEWER_VERSION (fatal) if the first command has a newer format. */
  constructor(entries: readonly AppliedCommand[], isTimeUp?: () => boolean, maxVersion?: number) {
    this.#maxVersion = maxVersion
    this.#entries = entries
    this.#isTimeUp = isTimeUp
    this.lastIndex = entries.at(-1)?.index ?? 0
    this.next = decoded(entries[0], maxVersion)
  }

  /** Records the result of `next` and advances. Throws NEWER_VERSION (fatal) if the following command has a newer format. */
  answer(result: CommandResult): void {
    const answered = this.results.push(result)
    this.next = answered === this.#entries.length || this.#isTimeUp?.() === true ? null : decoded(this.#entries[answered], this.#maxVersion)
  }
}

const decoded = (entry: AppliedCommand | undefined, maxVersion?: number): DecodedEntry | null =>
  entry === undefined ? null : { entry, command: decodeOrStop(entry, maxVersion) }
