/** The defaults that a program has, with `replicate` and on a host. */
import { aliased, configError } from '@balsa/node/internal'
import type { OptionKinds } from '@balsa/util/internal'

export interface DeadlineOptions {
  /** How long a command, query or read may take, including retries, in ms. Default 30,000; Infinity for no limit. */
  readonly deadlineMs?: number
  /** An alias of `deadlineMs`. */
  readonly timeoutMs?: number
}

export const DEADLINE_OPTIONS: OptionKinds<DeadlineOptions> = { deadlineMs: 'number', timeoutMs: 'number' }

const DEFAULT_TIMEOUT_MS = 30_000
/** The default log size that triggers a snapshot. It is low because even a small log holds many entries, all replayed on a restart. */
export const MAX_LOG_BYTES: number = 8 * 1024 * 1024

/** Returns the time limit of a call that states none. Throws CONFIG. */
export function readDeadline(options: DeadlineOptions): number {
  const { deadlineMs } = options
  const { timeoutMs = DEFAULT_TIMEOUT_MS } = aliased(options, 'timeoutMs', 'deadlineMs', deadlineMs, 'CONFIG')
  if (timeoutMs <= 0) throw configError(`${deadlineMs === undefined ? 'timeoutMs' : 'deadlineMs'} must be greater than 0, not ${timeoutMs}`)
  return timeoutMs
}
