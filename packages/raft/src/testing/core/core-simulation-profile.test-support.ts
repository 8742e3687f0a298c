import type { SeededRandom } from '../memory/seeded-random.js'
import type { CoreOptions } from '../../core/options.js'

/** The snapshot chunk size. It is small so that simulated snapshots need several chunks. */
export const SNAPSHOT_CHUNK_BYTES = 8

/** The parameters of one seed's run. */
export interface Profile {
  readonly voters: number
  readonly learners: number
  /** Members outside the initial configuration, which can be added later. */
  readonly spares: number
  readonly options: Partial<CoreOptions>
  readonly changesConfiguration: boolean
  /** Whether to use the `change` input, which never reuses an id. Otherwise the run proposes configurations, and members can rejoin. */
  readonly changesMembership: boolean
  readonly loss: number
  readonly duplication: number
  /** Probability that a random message is delivered instead of the oldest. */
  readonly reordering: number
  /** Probability that a step's effects are taken together with those of the next step. */
  readonly batching: number
  /** Relative speed of the disks. */
  readonly diskPace: number
  /** Probability of a time jump that can exceed the election timeout. */
  readonly timeJumps: number
}

export const profileOf = (random: SeededRandom): Profile => {
  const changesConfiguration = random.bool(0.4)
  const changesMembership = changesConfiguration && random.bool(0.6)
  const protectedElections = changesConfiguration || random.bool(0.7)
  return {
    voters: 3 + random.int(changesConfiguration ? 3 : 5),
    learners: random.int(3) === 0 ? 1 : 0,
    spares: changesConfiguration && !changesMembership ? 1 + random.int(2) : 0,
    changesConfiguration,
    changesMembership,
    loss: random.pick([0, 0.02, 0.1, 0.3]),
    duplication: random.pick([0, 0.05, 0.3]),
    reordering: random.pick([0, 0.2, 1]),
    batching: random.pick([0, 0.3]),
    diskPace: random.pick([0.3, 1, 4]),
    timeJumps: random.pick([0.02, 0.1, 0.2]),
    options: {
      preVote: protectedElections || random.bool(),
      checkQuorum: protectedElections || random.bool(),
      // Clocks run between 0.8 and 1.25 of true time.
      leaseReads: protectedElections && random.bool() ? { maxClockDrift: 0.6 } : null,
      noop: random.bool(0.85),
      maxEntriesPerMessage: random.pick([1, 2, 8, 1000]),
      maxMessageBytes: random.pick([1, 20, 1000]),
      maxInflightMessages: random.pick([1, 2, 8]),
      maxInflightBytes: random.pick([10, 10_000]),
      maxUncommittedBytes: random.pick([40, 100_000]),
      logCacheBytes: random.pick([0, 30, 10_000]),
      snapshotChunkBytes: SNAPSHOT_CHUNK_BYTES,
      snapshotWindowBytes: 3 * SNAPSHOT_CHUNK_BYTES,
      commitNotifyMs: random.pick([0, 5]),
      retryMs: random.pick([0, 0, 20]),
      appendIntervalMs: random.pick([0, 0, 7]),
    },
  }
}
