/** How long the leader keeps log entries for an unreachable follower: long enough that a restarted follower needs no full snapshot. */
export const ABSENCE_MS = 10_000
