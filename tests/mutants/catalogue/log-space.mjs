// @ts-check
/** Bugs in how a member handles a full disk or a lost checkpoint. */
const FULL_DISK = ['packages/raft/src/log/full-disk.test.ts']

/** @type {import('../catalogue.mjs').Mutant[]} */
export const logSpace = [
  {
    key: 'LS1',
    title: 'a compaction stays behind the write that waits for its segments',
    patches: [['raft/log/spare-pool', 'await this.reclaim?.();', ';']],
    tests: FULL_DISK,
  },
  {
    key: 'LS2',
    title: 'a snapshot that does not fit keeps the free space',
    patches: [['raft/log/snapshot-store', 'isDiskFull(error) ||', 'false ||']],
    tests: FULL_DISK,
  },
  {
    key: 'LS3',
    title: 'one sample of a full disk compacts the history',
    patches: [['raft/space/space-decision', 'Math.max(freeBytes(sample), lastingBytes)', 'freeBytes(sample)']],
    swarm: ['space'],
  },
  {
    key: 'LS4',
    title: "a learner's full disk costs the cluster its history",
    patches: [['service/background/early-compaction', '![...voters, ...votersOutgoing].includes(replica.id)', 'false']],
    tests: ['packages/service/src/background/early-compaction.test.ts'],
  },
  {
    key: 'LS5',
    title: 'the log limit ignores the free space',
    patches: [['raft/space/space-keeper', 'LOG_SHARE * (free - snapshotBytes)', 'Infinity']],
    swarm: ['space'],
  },
  {
    key: 'LS6',
    title: 'a rewind overlooks the manifests in the spare files',
    patches: [['engine/maintenance/checkpoints', ', ...found]', ']']],
    swarm: ['rewind'],
  },
  {
    key: 'LS7',
    title: 'only the leader compacts for its disk, so the voter with the smallest volume fills up',
    patches: [
      ['service/background/early-compaction', '![...voters, ...votersOutgoing].includes(replica.id)', "replica.status().role !== 'leader'"],
    ],
    swarm: ['space'],
  },
  {
    key: 'LS8',
    title: 'a restart forgets the age of the revisions',
    patches: [['machine/mvcc/cluster-state', 'writeAgeSpans(writer, ages)', 'writeAgeSpans(writer, [])']],
    tests: ['packages/machine/src/machine/retention.test.ts'],
  },
]
