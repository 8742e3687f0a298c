import type { AppliedCommand } from '@balsa/raft'
import { type Command, decodeOrStop } from '../model/command.js'
import type { CommandResult } from '../model/result.js'

export interface DecodedEntry {
  readonly entry: AppliedCommand
  /** Null = the bytes are no command. */
  readonly command: Command | null
}

/**
 * The commands of one call of `apply`, until all are answered or the time is up. What a command costs cannot be told from it: a put may end
 * leases, or remove old revisions. So the time is asked after each, and each is decoded only when it is next.
 */
export class CommandBatch {
  readonly results: CommandResult[] = []
  /** Index of the last command that there is. */
  readonly lastIndex: number
  /** Null = the batch is over. */
  next: DecodedEntry | null
  readonly #entries: readonly AppliedCommand[]
  readonly #isTimeUp: (() => boolean) | undefined
  readonly #maxVersion: number | undefined

  /** Throws as `answer` does. */
  constructor(entries: readonly AppliedCommand[], isTimeUp?: () => boolean, maxVersion?: number) {
    this.#maxVersion = maxVersion
    this.#entries = entries
    this.#isTimeUp = isTimeUp
    this.lastIndex = entries.at(-1)?.index ?? 0
    this.next = decoded(entries[0], maxVersion)
  }

  /** Of `next`. Throws NEWER_VERSION (fatal) when the command behind it is of a newer format. */
  answer(result: CommandResult): void {
    const answered = this.results.push(result)
    this.next = answered === this.#entries.length || this.#isTimeUp?.() === true ? null : decoded(this.#entries[answered], this.#maxVersion)
  }
}

const decoded = (entry: AppliedCommand | undefined, maxVersion?: number): DecodedEntry | null =>
  entry === undefined ? null : { entry, command: decodeOrStop(entry, maxVersion) }
