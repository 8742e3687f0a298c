/**
 * The timers of a replica that no option sets. A pair of `min` and `max` bounds a pause that doubles with each failure. The heartbeat
 * interval and the election timeout are in options.ts.
 */

/** In election timeouts. One is 250 ms by default. */
export const TIMEOUTS = {
  // Elections.
  /** The longest adaptive timeout. A longer gap between messages means that the peer was down, not slow. */
  maxAdaptive: 4,
  /** The longest timeout without a leader. A slower fsync suggests a suspended machine, or a disk too slow for any election. */
  maxLeaderless: 10,
  /** After the start, a read waits this long for a leader instead of failing at once. */
  startGrace: 8,

  // Links.
  /** A peer is silent, and a ping has failed. It is the longest round trip that elections allow for. */
  silent: 4,
  /** The length of a survey. A peer that has only just started has connected to the leader by its end. */
  survey: 6,
  /** From one survey to the next, while a peer may be a better leader. */
  surveyPeriod: 8,
  /** A follower is blocked if it responds to heartbeats but acknowledges nothing. By default, it reports a stalled disk before then. */
  blocked: 12,
  /** A follower reports itself as blocked if it has forwarded commands and gets no new entry. */
  blockedForwarding: 8,
  /** The leader's large pings get twice as long as a successor's, so that equally slow links do not move leadership. */
  ownLargePing: 8,
  /** Between a leader's surveys with large pings, which add to the load of slow links. */
  largeSurveyPause: { min: 6, max: 240 },
  /** Between the tests of a former leader whose large messages were lost. */
  linkRetest: 40,

  // Handovers.
  /** The short step of the backoff. The long one is the option `slowness.coolDownMs`. */
  handoverPause: 8,
  /** A leader that has stepped down for lost messages does not campaign. It has the longest log, so it would win again. */
  abstain: 20,

  // Snapshot transfers.
  /** A silent peer's transfer no longer holds back compaction. */
  longGone: 10,
  /** Before a probe for unacknowledged chunks. */
  chunkProbe: { min: 4, max: 64 },
  /** After the state could not be opened or read. */
  transferBackoff: { min: 4, max: 64 },
  /** A transfer pauses if the peer does not even respond to heartbeats. A store's transfer then starts from zero. */
  transferPeerDown: 240,
  /**
   * A transfer without progress pauses, and stops holding back compaction. Otherwise a follower with a hung disk would fill the leader's
   * disk. The limit is high because a follower verifies and syncs the whole state before it acknowledges.
   */
  transferStuck: 1000,
} as const

/** In milliseconds. */
export const MILLISECONDS = {
  /** A long gap between a peer's messages keeps the election timeout raised. */
  adaptiveMemory: 60_000,
  /** Between the checks for a stalled disk. */
  stallCheck: 500,
  /** A stalled follower is behind once its state is older than three heartbeat intervals plus this margin. */
  stallLag: 1000,
  /** A forwarded command's outcome becomes unknown if the leader does not acknowledge it. */
  forwardAcknowledgement: 30_000,
  /** After a snapshot could not be written. */
  snapshotRetry: { min: 250, max: 30_000 },
  /** After a copy of the state did not fit, before the state is read again. */
  copyRetry: { min: 30_000, max: 600_000 },
  /** If nothing is applied, a copy needs no space for new writes. The quorum may be waiting for it. */
  copyQuiet: 15_000,
  /** A repairing peer's transfer is closed without a request, because its open snapshot holds disk space. */
  repairIdle: 30_000,
} as const
