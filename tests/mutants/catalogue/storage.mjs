// @ts-check
/** Bugs in the handling of a full disk, and in the repairs of a single node. */

const KEEPER = ['packages/service/src/background/early-compaction.test.ts']
const EVERY_FILE = ['tests/lifecycle/every-file.test.ts']

/** @type {readonly import('../catalogue.mjs').Mutant[]} */
export const storage = [
  {
    key: 'SG1',
    title: 'a member that has spent its reserve accepts puts',
    patches: [['service/background/early-compaction', '!addsData(decodeCommand(command), this.#options.machine.clusterVersion)', 'true']],
    tests: KEEPER,
  },
  {
    key: 'SG2',
    title: 'a stale manifest is opened, which deletes the newer segments',
    patches: [['engine/files/directory', 'byAge(copy, manifest) <= 0', 'true']],
    tests: ['packages/engine/src/damage.slow.test.ts'],
  },
  {
    key: 'SG3',
    title: 'a single node does not replay the log up to its snapshot after a rewind',
    patches: [['engine/maintenance/rewind', 'checkpoint.appliedIndex >= snapshotIndex', 'true']],
    tests: EVERY_FILE,
  },
]
