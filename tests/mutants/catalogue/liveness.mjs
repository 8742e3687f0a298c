// @ts-check
/** Liveness bugs, which lose no data but stall or slow down the cluster. These mutants' keys start with L. */
/** @type {import('../catalogue.mjs').Mutant[]} */
export const liveness = [
  {
    key: 'LN1',
    title: 'a leader with a broken link keeps its leadership',
    patches: [['raft/core/handover', "by === 'reach' && !isSurveyOver", "by === 'reach'"]],
    swarm: ['sites'],
  },
  {
    key: 'LN2',
    title: 'a learner must catch up faster than its round trip allows',
    patches: [['raft/core/progress', 'options.electionTimeoutMs + roundTrip.ms', 'options.electionTimeoutMs']],
    swarm: ['sites'],
  },
  {
    key: 'LN3',
    title: 'a nearby witness gets ahead of the distant site',
    patches: [['raft/core/witness', 'Math.max(spread, state.commitIndex)', 'Infinity']],
    swarm: ['sites'],
  },
  {
    key: 'L1',
    title: 'a write of unknown outcome never settles',
    patches: [
      [
        'kv/api/calls/call',
        'const unknown = this.carrier?.withdraw(this) === true;',
        'const unknown = this.carrier?.withdraw(this) === true;\nif (unknown) return this.#owner.finished(this, false);',
      ],
    ],
    swarm: ['elections'],
  },
  {
    key: 'L2',
    title: 'the replica never frees the slot of a finished read',
    patches: [['raft/replica/reads/reads', 'this.#pending--;', '']],
    swarm: ['drills'],
  },
  {
    key: 'L3',
    title: 'committed entries still count towards the limit of uncommitted bytes',
    patches: [['raft/core/leader', 'leadership.uncommittedBytes -= batch.bytes;', '']],
    swarm: ['lone'],
  },
  {
    key: 'L4',
    title: 'a write fails during an election instead of waiting for the leader',
    patches: [['service/store/replica-store', "['NOT_LEADER', 'NO_LEADER', ", "['NOT_LEADER', "]],
    swarm: ['drills'],
  },
  {
    key: 'L5',
    title: 'a ReadIndex round waits for the next heartbeat',
    patches: [['raft/core/read-index', 'sendRound(state, leadership);', '']],
    swarm: ['drills'],
  },
  {
    key: 'L6',
    title: 'followers learn of a commit only with the next heartbeat',
    patches: [['raft/core/leader', 'if (!lacksCommit(state, progress))', 'if (true)']],
    swarm: ['drills'],
  },
  {
    key: 'L7',
    title: 'a leadership transfer is never abandoned',
    patches: [
      [
        'raft/core/transfer',
        'const deadlineMs = state.nowMs + leadership.timeout.ms(state.nowMs) + 2 * progress.roundTrip.ms;',
        'const deadlineMs = Infinity;',
      ],
    ],
    swarm: ['drills'],
  },
  {
    key: 'L8',
    title: 'an isolated follower raises its term without a pre-vote',
    patches: [['raft/core/election', 'state.options.preVote)', 'state.term === 0)']],
    swarm: ['drills'],
  },
  {
    key: 'L9',
    title: 'a follower waits 100 election timeouts for a leader that it has heard',
    patches: [
      [
        'raft/core/follower',
        'followLeader(state, from);',
        'followLeader(state, from);\nstate.electionDeadlineMs += 100 * state.options.electionTimeoutMs;',
      ],
    ],
    swarm: ['drills'],
  },
  {
    key: 'L10',
    title: 'a TTL in milliseconds is taken for seconds',
    patches: [['machine/mvcc/lease-writes', 'timeMs + granted', 'timeMs + granted * 1000']],
    swarm: ['drills'],
  },
  {
    key: 'L11',
    title: 'a lock waiter is not woken by the release',
    patches: [['kv/libraries/coordination/queue', "if (event.type === 'delete')", 'if (false)']],
    swarm: ['drills'],
  },
  {
    key: 'L12',
    title: 'a follower does not forward admin calls',
    patches: [['service/admin/admin-router', 'options.forward === false ||', 'true ||']],
    swarm: ['drills'],
  },
  {
    key: 'L13',
    title: 'the cluster version can rise only at an election',
    patches: [['machine/machine/leader-duty', 'if (version <= before)', 'if (true)']],
    swarm: ['upgrade'],
  },
  {
    key: 'L14',
    title: 'maintenance polls without a pause',
    patches: [['machine/machine/maintenance', 'return this.#schedulePoll(waitMs);', 'return this.#schedulePoll(0);']],
    swarm: ['drills'],
  },
  {
    key: 'L15',
    title: 'self-repair gives up before its first attempt',
    patches: [['raft/repair/self-repair', 'this.#recent.length >= MAX_REPAIRS', 'true']],
    swarm: ['repair'],
  },
  {
    key: 'L16',
    title: 'waiting to catch up retries a refused read without a pause',
    patches: [['raft/replica/calls/waits', 'await this.#pause(() => core.term !== term || core.leaderId !== leaderId, options);', '']],
    swarm: [],
    tests: ['packages/raft/src/replica/calls/caught-up-wait.test.ts'],
  },
]
