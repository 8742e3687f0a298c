// @ts-check
/** Bugs in the service layer: forwarding, authorization, cluster version checks and history identity. These mutants' keys start with S. */
const GATE = 'packages/service/src/access-gate.slow.test.ts'

/** @type {import('../catalogue.mjs').Mutant[]} */
export const service = [
  {
    key: 'S1',
    title: 'the leader appends a retransmitted forward again',
    patches: [['raft/replica/forwarding/inbox', 'if (known === undefined) {', 'if (true) {']],
    swarm: ['replicated'],
  },
  {
    key: 'S2',
    title: 'the leader accepts a forward of an earlier term',
    patches: [['raft/replica/forwarding/inbox', 'if (message.term !== this.term)', 'if (false)']],
    swarm: ['replicated'],
    tests: ['packages/raft/src/replica/forwarding/inbox.test.ts'],
  },
  {
    key: 'S3',
    title: 'a forward whose leader was lost is reported as refused',
    patches: [['raft/replica/forwarding/outbox', 'const error = leaderLost();', 'const error = refusal();']],
    swarm: ['deposed'],
  },
  {
    key: 'S4',
    title: 'a forward whose index was skipped by a snapshot is reported as refused',
    patches: [['raft/replica/forwarding/outbox', 'resultMissed(command.index)', 'notInLog(this.options.term)']],
    swarm: ['late', 'snapshots'],
    tests: ['packages/raft/src/replica/forwarding/outbox.test.ts'],
  },
  {
    key: 'S5',
    title: 'a follower responds before it has applied the write',
    patches: [
      ['service/store/replica-store', '&& !replica.canForward', ''],
      ['service/store/replica-store', 'if (!isVisibleAt(this.revision(), result))', 'if (false)'],
    ],
    swarm: ['drills'],
  },
  {
    key: 'S6',
    title: "a client's write runs with the member's rights",
    patches: [['service/store/guarded-store', "(command.user ?? '') : this.#principal;", "(command.user ?? '') : '';"]],
    swarm: ['access'],
  },
  {
    key: 'S7',
    title: 'read permission also allows writes',
    patches: [['machine/auth/authorizer', "write: boundsFor('read')", "write: boundsFor('')"]],
    swarm: ['access'],
  },
  {
    key: 'S8',
    title: 'a read is authorized only before the member has caught up',
    patches: [['service/store/guarded-store', 'this.#authorize(rule);\n        const answer', 'const answer']],
    swarm: ['access'],
    tests: ['packages/service/src/store/guarded-store.test.ts'],
  },
  {
    key: 'S9',
    title: 'a watch outlives the permission to read',
    patches: [['service/store/guarded-store', 'refusal = refusalNow();\n            if (refusal === null)', 'if (refusal === null)']],
    swarm: ['access'],
  },
  {
    key: 'S10',
    title: 'any user may make admin changes',
    patches: [['machine/auth/authorizer', 'this.#allowed(principal, () => false)', 'this.#allowed(principal, () => true)']],
    swarm: ['access'],
  },
  {
    key: 'S12',
    title: 'the cluster version rises as soon as one member supports it',
    patches: [['machine/machine/leader-duty', 'Math.min(maxClusterVersion, ...peers)', 'Math.min(maxClusterVersion, Math.max(...peers))']],
    swarm: ['upgrade'],
  },
  {
    key: 'S13',
    title: 'a member that is down counts as upgraded',
    patches: [['machine/machine/leader-duty', 'isNewCluster ? maxClusterVersion : clusterVersion', 'maxClusterVersion']],
    swarm: ['upgrade'],
  },
  {
    key: 'S14',
    title: 'the session id is the log index, as in 0.1.0',
    patches: [['machine/machine/command-executor', 'epoch === undefined ? index :', 'true ? index :']],
    swarm: ['recreated'],
  },
  {
    key: 'S15',
    title: 'a client accepts every cluster history as its own',
    patches: [['machine/protocol/history', "verdict === 'same' || verdict === 'unknown'", 'true']],
    swarm: ['recreated'],
  },
  {
    key: 'S16',
    title: 'a new epoch is not announced on open connections',
    patches: [['machine/protocol/history', 'this.#announced.epoch === this.#source.epoch', 'true']],
    swarm: ['elections'],
  },
  {
    key: 'S17',
    title: 'an admin change is authorized before the leader has caught up',
    patches: [['service/admin/admin-router', "if (leaderId === id && principal !== ''", "if (false && principal !== ''"]],
    swarm: [],
    tests: ['packages/service/src/admin/admin-router.test.ts'],
  },
  {
    key: 'S18',
    title: 'a member that has just started serves callers with the rights in its old state',
    patches: [['service/access-gate', 'this.#isCaughtUp ||= this.#options.replica.ageMs < Infinity;', 'this.#isCaughtUp = true;']],
    swarm: ['access'],
    tests: [GATE],
  },
  {
    key: 'S20',
    title: 'a password login goes on after a catch-up that failed',
    patches: [['service/access-gate', "throw this.#notCaughtUp('login rejected", "void this.#notCaughtUp('login rejected"]],
    swarm: ['access'],
    tests: [GATE],
  },
]
