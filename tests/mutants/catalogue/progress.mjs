// @ts-check
/** Bugs in the handling of hung disks and slow links, and in etcd's watch stream. These mutants' keys start with P. */
/** @type {import('../catalogue.mjs').Mutant[]} */
export const progress = [
  {
    key: 'P1',
    title: 'a hung disk goes unnoticed',
    patches: [['raft/replica/health/speed-meter', 'this.#inFlight.push(nowMs);', '']],
    swarm: ['drills'],
  },
  {
    key: 'P2',
    title: 'a leader with a hung disk keeps its leadership',
    patches: [['raft/core/handover', 'if (better !== null)', "if (better !== null && health !== 'stalledDisk')"]],
    swarm: ['drills'],
  },
  {
    key: 'P3',
    title: 'watches stay on a member that has fallen behind',
    patches: [['service/store/lag-watch', 'if (error !== null)', 'if (false)']],
    swarm: ['drills'],
  },
  {
    key: 'P4',
    title: 'reads keep waiting at a stalled member',
    patches: [['raft/replica/health/stall-monitor', 'reads.refuseLinearizable(refusal);', '']],
    swarm: ['drills'],
  },
  {
    key: 'P5',
    title: 'a forwarded command is resent while it crosses a slow link',
    patches: [['raft/replica/forwarding/outbox', 'this.#sentBytes <= TRIVIAL_BYTES', 'true']],
    swarm: ['drills'],
  },
  {
    key: 'P6',
    title: 'every heartbeat response repeats the entries of a probe',
    patches: [['raft/core/replication', 'progress.probeSent && state.options.retryMs === 0', 'false']],
    budget: 0,
    tests: ['packages/raft/src/replica/forwarding/barrier.slow.test.ts'],
  },
  {
    key: 'P7',
    title: 'the retry of a pending write is proposed again',
    patches: [['service/store/write-admission', 'if (stamp === null)', 'if (true)']],
    swarm: ['drills'],
  },
  {
    key: 'P8',
    title: 'a client resends its writes to a slow member',
    patches: [['client/cluster-backend', 'leaving.own > 0 && pinger.isWorking', 'false']],
    budget: 0,
    tests: ['packages/service/src/store/pending-writes.slow.test.ts'],
  },
  {
    key: 'P9',
    title: "etcd's watch stream reports progress ahead of its events",
    patches: [
      [
        'service/flow/watch-stream',
        'this.#partlySent === null && !this.#ready.has(watch) && (watch.watcher?.position ?? 0) >= revision && ',
        '',
      ],
    ],
    swarm: ['store'],
  },
  {
    key: 'P10',
    title: "etcd's watch stream interleaves fragments with other responses",
    patches: [['service/flow/watch-stream', 'this.#partlySent = more ? watch : null;', '']],
    swarm: ['store'],
  },
  {
    key: 'P11',
    title: 'a witness waits an election timeout for a voter whose connections have closed',
    patches: [['raft/core/witness', '!state.lostPeers.has(peer.id) &&', '']],
    tests: ['packages/raft/src/core/paper-witness.test.ts'],
  },
]
