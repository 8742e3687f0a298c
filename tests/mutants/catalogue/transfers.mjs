// @ts-check
/** Bugs in snapshot transfers. Many stall one only while the faults last and nothing writes. These mutants' keys start with TR. */
/** @type {import('../catalogue.mjs').Mutant[]} */
export const transfers = [
  {
    key: 'TR1',
    title: "the store's state does not advance over entries that are no commands, so it stays behind the snapshot that it must replace",
    patches: [['machine/machine/durable-state', 'if (index > backend.appliedIndex)', 'if (false)']],
    swarm: ['transfers'],
  },
  {
    key: 'TR2',
    title: 'a received snapshot is installed without a second check, although the log has overtaken it',
    patches: [['raft/core/snapshot-receiving', 'if (!alreadyCovered(state, meta)) {', 'if (true) {']],
    swarm: ['transfers'],
  },
  {
    key: 'TR3',
    title: 'a leader that steps down keeps its states open',
    patches: [['raft/core/leader', "endSnapshot(state, progress, 'this member no longer leads');", ';']],
    tests: ['packages/raft/src/core/snapshot-sending.test.ts'],
  },
  {
    key: 'TR4',
    title: 'a transfer that waits for its peer or for a backoff never opens a state',
    patches: [['raft/core/snapshot-sending', 'else if (state.nowMs >= transfer.atMs)', 'else if (false)']],
    swarm: ['transfers'],
  },
  {
    key: 'TR5',
    title: 'a transfer whose last chunks are lost is never resumed',
    patches: [
      [
        'raft/core/snapshot-sending',
        "if (transfer.phase !== 'waiting')\n        probeIfSilent(state, progress);",
        "if (transfer.phase !== 'waiting')\n        ;",
      ],
    ],
    swarm: ['transfers'],
  },
  {
    key: 'TR6',
    title: "the store's state is not flushed before it is sent, so it can stay behind the snapshot",
    patches: [['raft/replica/snapshots/snapshot-opening', 'void durable.flush(index).then(resolve, reject)', 'resolve()']],
    swarm: ['transfers'],
  },
  {
    key: 'TR7',
    title: 'a snapshot file that is known to be lost is opened again and again, instead of being replaced',
    patches: [['raft/replica/snapshots/snapshot-taking', 'latest !== null && isLatestLost !== true &&', 'latest !== null &&']],
    swarm: ['transfers'],
    tests: ['packages/sim/src/transfers'],
  },
  {
    key: 'TR8',
    title: 'a member that has reached its last snapshot still counts as restoring it, and drops every chunk of the next',
    patches: [['raft/core/learner-state', 'appliedIndex < (snapshotMeta?.index ?? 0)', 'appliedIndex <= (snapshotMeta?.index ?? -1)']],
    swarm: ['transfers'],
  },
  {
    key: 'TR9',
    title: 'the chunks that wait behind a complete snapshot are stored, and replace it',
    patches: [['raft/replica/snapshots/snapshot-receiver', "if (stored === 'complete')\n", 'if (false)\n']],
    tests: ['packages/raft/src/replica/snapshots/snapshot-receiver.test.ts'],
  },
  {
    key: 'TR10',
    title: 'a transfer without progress pins its state forever',
    patches: [['raft/core/leader', 'pauseIfFutile(state, progress, progress.snapshot);', ';']],
    tests: ['packages/sim/src/transfers'],
  },
  {
    key: 'TR11',
    title: 'the response to a probe is ignored as a duplicate',
    patches: [['raft/core/snapshot-chunks', ' && !hasTimedOut)', ')']],
    swarm: ['transfers'],
  },
]
