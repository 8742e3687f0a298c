/** Types of the helpers that `main.ts` passes to the modules that declare commands. */
import type { Command } from 'commander'
import type { CommonFlags } from './options.js'

export interface Example {
  readonly does: string
  readonly line: string
}

/** Adds the options that every command takes, and the examples for its help. */
export type WithCommon = (command: Command, examples: readonly Example[]) => Command

/** Returns a Commander action that records `run` as the selected command. `main` calls `run` after parsing. */
export type Choose = <Flags extends CommonFlags>(
  path: string,
  run: (flags: Flags, args: readonly string[]) => Promise<number>,
) => (this: Command, ...args: unknown[]) => void
