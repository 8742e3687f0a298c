import type { LockLedger } from '@balsa/machine/internal'
import type { Clock, Random } from '@balsa/raft'
import type { JobPorts } from '../../libraries/jobs/types.js'

export interface SessionStoreOptions {
  readonly clock: Clock
  readonly random: Random
  /** The clock that mirrors use to measure their age and to hide expired keys. Default: `clock`. */
  readonly mirrorClock?: Clock
  /** What queues and schedules need from the host. Without a calendar, `cron` throws UNSUPPORTED. */
  readonly jobs?: JobPorts
  /** @internal Set by a single node. */
  readonly lockLedger?: LockLedger | undefined
  /** The default time limit of a call. Default 10,000 ms. */
  readonly deadlineMs?: number
  /** A write that waits for a busy key delays all later writes, and not only those of its synchronous run. Default false. */
  readonly strictOrder?: boolean
  /** A call that gets no response for this long tries another member. Default: never. */
  readonly attemptTimeoutMs?: number
  /** The cluster drops this client's session after it has been idle for this long. Default 60,000 ms. */
  readonly sessionTtlMs?: number
  /** The maximum number of reads in flight, and separately of writes. Further calls wait. Default 1024. */
  readonly maxInFlight?: number
  /** The maximum number of calls waiting or in flight. Further calls reject with OVERLOADED. Default 20,000. */
  readonly maxCalls?: number
  /** The maximum bytes of keys and values in pending calls. Further calls reject with OVERLOADED. Default 64 MiB. */
  readonly maxCallBytes?: number
  /** The maximum conditions, or operations per branch, in a transaction (TOO_MANY_OPERATIONS). Default: the server's limit. */
  readonly maxTxnOperations?: number
}
