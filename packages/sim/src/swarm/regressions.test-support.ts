import type { Plan, Profile } from './plan.js'

/** A run that once exposed a bug. */
export interface Regression {
  readonly name: string
  /** The bug, and how the run exposed it. */
  readonly what: string
  readonly profile: Profile
  readonly seed: number
  /** Pins the settings that the bug depends on, because code changes alter what a seed draws. */
  readonly adjust?: (plan: Plan) => Plan
  /** The coverage points that show that the run still tests the bug. Consecutive seeds are tried until all points are reached. */
  readonly reaches: readonly string[]
}

const slowSnapshots = (bytesPerSecond: number) => (plan: Plan) => ({
  ...plan,
  limits: { ...plan.limits, snapshotBytesPerSecond: bytesPerSecond },
  snapshots: { maxLogBytes: 500, trailingEntries: 0 },
})

const failingDisks = (plan: Plan): Plan => ({
  ...plan,
  durableState: true,
  rates: { ...plan.rates, writeErrors: 0.6, syncErrors: 0.6 },
})

const stateTransfers = (plan: Plan): Plan => ({
  ...plan,
  size: 3,
  durableState: true,
  snapshots: { maxLogBytes: 400, trailingEntries: 0 },
})

export const REGRESSIONS: readonly Regression[] = [
  {
    name: 'a failed write of the sync mark',
    what: 'A write batch hung when writing the mark after it hit a disk error. The replica never reported that it had stopped, so the member never restarted.',
    profile: 'disk',
    seed: 149,
    adjust: (plan) => ({ ...plan, rates: { ...plan.rates, writeErrors: 0.6, syncErrors: 0.3, diskFull: 0.2 } }),
    reaches: ['stopped IO_ERROR', 'disk write EIO'],
  },
  {
    name: 'a snapshot replaced before it is sent',
    what: 'A snapshot chunk was read only when it was due to be sent. With a low rate limit the file had always been replaced by then, so the peer never received a snapshot.',
    profile: 'snapshots',
    seed: 81,
    adjust: slowSnapshots(100_000),
    reaches: ['snapshot transfer begun', 'snapshot transfer superseded', 'snapshot installed'],
  },
  {
    name: 'chunk requests piling up behind a low rate limit',
    what: 'Each retried request for a snapshot chunk was queued separately at the rate limiter of the sender, until no peer was served.',
    profile: 'snapshots',
    seed: 10,
    adjust: slowSnapshots(60_000),
    reaches: ['snapshot transfer begun', 'snapshot installed'],
  },
  {
    name: 'a late chunk of a different snapshot',
    what: 'A received snapshot was dropped when a late duplicate chunk of another snapshot arrived before it was installed: INVARIANT.',
    profile: 'snapshots',
    seed: 34,
    adjust: (plan) => ({
      ...slowSnapshots(1_000_000)(plan),
      network: { ...plan.network, duplicateRate: 0.3, lateCopyMs: 500, ordered: false },
    }),
    reaches: ['network duplicate', 'snapshot transfer superseded', 'snapshot installed'],
  },
  {
    name: 'an uncommitted configuration without the leader',
    what: 'A member whose latest, uncommitted configuration excluded the leader kept no connection to that leader, so it could not even reject the preceding entry.',
    profile: 'membership',
    seed: 33,
    adjust: (plan) => ({ ...plan, rates: { ...plan.rates, change: 6 }, tellsRemoved: false }),
    reaches: ['configuration adopted', 'change done'],
  },
  {
    name: 'all members known to the client were removed',
    what: 'The final request of a run went to three removed members. This was a simulator bug, kept because the seed replaces so much of the membership.',
    profile: 'membership',
    seed: 63,
    adjust: (plan) => ({ ...plan, rates: { ...plan.rates, change: 4 } }),
    reaches: ['change remove', 'change replace', 'change done'],
  },
  {
    name: 'a restart with the commit index below the applied index',
    what: 'A member with on-disk state restarted with a commit index below that state and could snapshot above the commit index. An older snapshot from a leader would then have replaced a longer log.',
    profile: 'churn',
    seed: 74,
    adjust: (plan) => ({ ...plan, durableState: true }),
    reaches: ['restart with a durable state', 'restart with a state behind its log', 'snapshot refers to the state'],
  },
  {
    name: 'a snapshot waiting on a failed log',
    what: 'A member with a failed log never closed or restarted: a snapshot waited for the state to become durable, which waits for the log.',
    profile: 'disk',
    seed: 67,
    adjust: failingDisks,
    reaches: ['restart with a durable state', 'stopped IO_ERROR', 'disk write EIO'],
  },
  {
    name: 'a batch waiting on a failed log',
    what: 'A member with a failed log never closed or restarted: the next command batch waited for the tables to catch up, which wait for the log.',
    profile: 'disk',
    seed: 412,
    adjust: failingDisks,
    reaches: ['restart with a durable state', 'stopped IO_ERROR', 'stopped SYNC_FAILED'],
  },
  {
    name: 'a witness offered the live state',
    what: 'A leader whose snapshot only references its state told a witness to fetch that state. A witness accepts no state, so it never caught up.',
    profile: 'membership',
    seed: 46,
    adjust: (plan) => ({
      ...plan,
      durableState: true,
      witnessShare: 0.5,
      snapshots: { maxLogBytes: 400, trailingEntries: 0 },
      rates: { ...plan.rates, change: 4 },
    }),
    reaches: ['restart with a durable state', 'snapshot refers to the state', 'snapshot transfer begun'],
  },
  {
    name: 'a crash while removing a log replaced by a lower snapshot',
    what: 'A snapshot replaced a divergent log that extended far beyond it. The process was killed after removing only some of the segments, and the next start failed: MISSING_SEGMENT.',
    profile: 'swarm',
    seed: 63_608,
    adjust: (plan) => ({
      ...plan,
      chaosMs: 20_000,
      killShare: 1,
      crashPerCall: 0.005,
      snapshots: { maxLogBytes: 500, trailingEntries: 0 },
    }),
    reaches: ['process killed', 'snapshot installed', 'crash before remove'],
  },
  {
    name: 'a received snapshot whose sync had failed',
    what: 'The next process completed and installed a partial snapshot that was visible but not durable after a failed sync. After a power loss the file was empty: CORRUPT.',
    profile: 'swarm',
    seed: 66_849,
    adjust: (plan) => (plan.calm ? plan : { ...plan, rates: { ...plan.rates, syncErrors: 0.6 } }),
    reaches: ['stopped SYNC_FAILED', 'snapshot installed', 'power lost with unsynced writes'],
  },
  {
    name: 'a local snapshot at the index of a received state',
    what: 'A false alarm: a member was elected before installing a received state and took its own snapshot at the same index. The checker mistook it for the received state and found no matching cut.',
    profile: 'snapshots',
    seed: 75_906,
    adjust: stateTransfers,
    reaches: ['state received', 'snapshot refers to the state'],
  },
  {
    name: 'a state whose last command precedes the log',
    what: 'A leader had compacted its log past a non-command entry, but its state counted only commands. The state it offered ended before its log began, so no peer could install it, and nothing could commit without that peer.',
    profile: 'snapshots',
    seed: 112_309,
    adjust: stateTransfers,
    reaches: ['state shared', 'snapshot installed'],
  },
  {
    name: 'a login from before authentication was enabled',
    what: 'A follower that had not applied "auth enable" relayed the UNAUTHENTICATED of an old leader to a client with valid credentials.',
    profile: 'access',
    seed: 50_360,
    adjust: (plan) => ({
      ...plan,
      rates: { ...plan.rates, change: 0 },
      ...(plan.service && { service: { ...plan.service, upgrade: true } }),
    }),
    reaches: ['auth enable', 'member upgraded', 'lock acquired'],
  },
  {
    name: 'a log reset into a term in which the member had campaigned',
    what: 'A false alarm: one-vote-per-term read the discarded log during the reset and took its vote for a vote of the new log.',
    profile: 'repair',
    seed: 302_152,
    reaches: ['repaired by reset'],
  },
  {
    name: 'an empty disk on a member unknown to a peer',
    what: 'A false alarm: lost-disk-refused expected a refusal from a peer that had been partitioned since the cluster was created.',
    profile: 'swarm',
    seed: 702_746,
    reaches: ['fault wipe'],
  },
]
