import type { Clock, Random } from '@balsa/raft'
import type { JobPorts } from '../jobs/types.js'

export interface SessionStoreOptions {
  readonly clock: Clock
  readonly random: Random
  /** The clock on which mirrors age and hide expired keys. Default: `clock`. */
  readonly mirrorClock?: Clock
  /** What queues and schedules need from the host. Without a calendar, `cron` throws UNSUPPORTED. */
  readonly jobs?: JobPorts
  /** The default time limit of a call. Default 10,000 ms. */
  readonly deadlineMs?: number
  /** A call that gets no response for this long tries another member. Default: never. */
  readonly attemptTimeoutMs?: number
  /** The cluster drops this client's session after it has been idle for this long. Default 60,000 ms. */
  readonly sessionTtlMs?: number
  /** The most reads, and the most writes, in flight. Further calls wait. Default 1024. */
  readonly maxInFlight?: number
  /** The most calls waiting or in flight. Further calls reject with OVERLOADED. Default 20,000. */
  readonly maxCalls?: number
  /** The most bytes of keys and values in those calls. Further calls reject with OVERLOADED. Default 64 MiB. */
  readonly maxCallBytes?: number
  /** The most conditions, and operations per branch, in a transaction (TOO_MANY_OPERATIONS). Default: the server's limit. */
  readonly maxTxnOperations?: number
}
