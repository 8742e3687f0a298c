import type { Readable } from 'node:stream'

/** A command's environment and standard streams. Tests supply their own to run commands in process. */
export interface Io {
  readonly environment: Readonly<Record<string, string | undefined>>
  readonly stdin: Readable
  readonly stdoutIsTerminal: boolean
  readonly stderrIsTerminal?: boolean
  /** The width of the terminal. Default 80. */
  readonly columns?: number
  /** Writes to standard output. Resolves when the stream can take more. */
  out(bytes: string | Uint8Array): Promise<void>
  /** Returns false once standard output is closed, which tells streaming commands to stop. */
  hasReader(): boolean
  err(text: string): void
}

/** The exit codes, documented in --help and docs/cli.md. */
export const EXIT = { ok: 0, failed: 1, usage: 2, notFound: 3, unreachable: 4, denied: 5, unknown: 6 } as const
export type ExitCode = (typeof EXIT)[keyof typeof EXIT]

export const EXIT_MEANINGS: readonly (readonly [ExitCode, string])[] = [
  [EXIT.ok, 'success'],
  [EXIT.failed, 'the operation failed'],
  [EXIT.usage, 'invalid command line or input; nothing was sent'],
  [EXIT.notFound, 'not found, or a condition was not met'],
  [EXIT.unreachable, 'cluster unreachable or timed out; nothing was changed'],
  [EXIT.denied, 'authentication failed or permission denied'],
  [EXIT.unknown, 'unknown outcome: the write may or may not have been applied'],
]

export const isTerminal = (stdin: Readable): boolean => 'isTTY' in stdin && stdin.isTTY === true

/** The maximum width of a table. It is unlimited in a pipe, so that each row stays on one line. */
export const tableWidth = (io: Io): number => (io.stdoutIsTerminal ? (io.columns ?? 80) : Number.POSITIVE_INFINITY)

const MAX_LINE_LENGTH = 64 * 1024

/** The first line of standard input, or null if it is empty. Throws UsageError if it is not text. */
export async function firstLine({ stdin }: Pick<Io, 'stdin'>): Promise<string | null> {
  const { inputLines } = await import('./input.js')
  for await (const line of inputLines('-', stdin, MAX_LINE_LENGTH)) return line
  return null
}
