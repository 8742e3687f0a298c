import type { CoreOptions } from '@balsa/raft'

/**
 * Settings for the course's Raft suites. The course allows at most ten heartbeats per second, expects a new leader within five seconds,
 * counts every RPC and loses some. So heartbeats are less frequent than by default, lost requests are retried, and appends are batched. See
 * "The course suites" in this package's README.
 */
export const RAFT_PROFILE: Partial<CoreOptions> = {
  heartbeatIntervalMs: 200,
  electionTimeoutMs: 400,
  // The tests expect the first command at index 1, so a leader must not append a no-op.
  noop: false,
  // Just below the tester's polling interval of 20 ms.
  commitNotifyMs: 17,
  appendIntervalMs: 15,
  // Above the longest round trip of the unreliable network, which is 27 ms.
  retryMs: 60,
  maxInflightMessages: 1,
}

/**
 * Settings for the key/value suites, which measure client throughput and so use the defaults where possible. The no-op is enabled, because
 * reads need an entry of the leader's term. Appends are not delayed, and a lost one does not block the next.
 */
export const KV_PROFILE: Partial<CoreOptions> = {
  heartbeatIntervalMs: 125,
  electionTimeoutMs: 250,
  commitNotifyMs: 17,
  retryMs: 30,
  maxInflightMessages: 4,
}
