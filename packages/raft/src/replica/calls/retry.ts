import { BalsaError, type ErrorCode } from '@balsa/util/internal'
import type { Clock } from '../../ports/clock.js'
import type { CallOptions } from './calls.js'

const FIRST_PAUSE_MS = 5
/** The longest backoff. It also bounds how long a retrying call takes to notice an abort or a stopped replica. */
const MAX_PAUSE_MS = 50

const LEADER_CHANGES: readonly ErrorCode[] = ['NO_LEADER', 'NOT_LEADER', 'TRANSFER_IN_PROGRESS', 'SUPERSEDED']

/** Whether the error is a transient refusal that ends once the cluster has a stable leader. */
export const isLeaderChange = ({ code }: BalsaError): boolean => LEADER_CHANGES.includes(code)

interface RetryParts {
  /** When the call was made, if that was before its first attempt here. */
  readonly startMs?: number
  /** Delays the retry after NO_LEADER. It must end at the deadline and on the signal, and never reject. */
  readonly untilLeader?: (options: CallOptions) => Promise<void>
}

/**
 * Repeats a replica call, with backoff and within one deadline. `attempt` must enforce its options, as replica calls do. Use `LeaderWait`
 * for calls of which an application may make many.
 */
export async function retryCall<Value, Options extends CallOptions>(
  clock: Clock,
  options: Options,
  attempt: (options: Options) => Promise<Value>,
  shouldRetry: (error: BalsaError) => boolean = isLeaderChange,
  { startMs = clock.now(), untilLeader }: RetryParts = {},
): Promise<Value> {
  let limited = options
  let last: BalsaError | null = null
  for (let pauseMs = FIRST_PAUSE_MS; ; pauseMs = Math.min(2 * pauseMs, MAX_PAUSE_MS)) {
    try {
      return await attempt(limited)
    } catch (error) {
      if (!(error instanceof BalsaError)) throw error
      if (error.code === 'DEADLINE' && last !== null) {
        const hint = 'Check that a majority of the members are running and can reach each other.'
        throw new BalsaError('DEADLINE', `the deadline passed while retrying: ${last.message}`, { hint, cause: last })
      }
      if (!shouldRetry(error)) throw error
      last = error
    }
    const untilMs = Math.min(options.untilMs ?? Infinity, startMs + (options.timeoutMs ?? Infinity))
    limited = { ...options, untilMs }
    await new Promise<void>((resolve) => clock.setTimer(Math.max(1, Math.min(pauseMs, untilMs - clock.now())), resolve))
    if (untilLeader !== undefined && last.code === 'NO_LEADER') await untilLeader(limited)
  }
}
