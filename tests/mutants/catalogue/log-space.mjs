// @ts-check
/** Bugs in how the log and the snapshots handle a full disk. */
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
    patches: [['raft/log/snapshot-store', 'isDiskFull(error)', 'false']],
    tests: FULL_DISK,
  },
]
