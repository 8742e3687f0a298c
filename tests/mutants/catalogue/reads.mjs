// @ts-check
/** Bugs in reads and leader leases. These mutants' keys start with E. */
/** The file and statement that decide when the leader's lease expires. Each mutant appends its own replacement. */
const leaseEnd = ['raft/core/lease', 'return nowMs < record.startedMs + electionTimeoutMs / (1 + leaseReads.maxClockDrift);']
const noCheckQuorum = [
  'raft/core/leader',
  'if (!state.options.checkQuorum)\n        return Infinity;',
  'if (true)\n        return Infinity;',
]
/** @type {import('../catalogue.mjs').Mutant[]} */
export const reads = [
  {
    key: 'E1',
    title: 'a leader serves reads without confirming its leadership',
    patches: [
      [
        'raft/core/read-index',
        'if (leaseHolds(state, leadership, state.nowMs)) {',
        'if (state.log.termAt(state.commitIndex) === state.term) {',
      ],
    ],
    swarm: ['deposed', 'churn', 'elections', 'default', 'network'],
  },
  {
    key: 'E1b',
    title: 'a follower’s ReadIndex request confirms the leader although the two are no quorum',
    patches: [['raft/core/read-index', 'hasCommittedInTerm && isQuorum', 'hasCommittedInTerm']],
    swarm: ['deposed', 'churn', 'elections', 'default', 'network'],
    tests: ['packages/raft/src/core/follower-reads.test.ts'],
  },
  {
    key: 'E1c',
    title: 'the ReadIndex request of a member under repair counts towards its own quorum',
    patches: [['raft/core/read-index', ' && request < FIRST_UNCOUNTED_REQUEST', '']],
    swarm: ['repair'],
    tests: ['packages/raft/src/repair/fence.test.ts'],
  },
  {
    key: 'E1d',
    title: 'in a joint configuration, a majority of only the new voters confirms a read',
    patches: [
      [
        'raft/core/lease',
        'return quorumValue(state.configuration, (id) => (id === state.id ? own',
        'return quorumValue({ ...state.configuration, votersOutgoing: [] }, (id) => (id === state.id ? own',
      ],
    ],
    tests: ['packages/raft/src/core/joint-reads.test.ts'],
  },
  {
    key: 'E2',
    title: 'a leader serves ReadIndex before it has committed an entry in its term',
    patches: [['raft/core/read-index', 'if (state.log.termAt(state.commitIndex) !== state.term)\n        return;', '']],
    swarm: ['deposed', 'churn', 'elections', 'default', 'network'],
  },
  {
    key: 'E2b',
    title: 'a follower’s ReadIndex request is answered before the leader has committed in its term',
    patches: [['raft/core/read-index', 'hasCommittedInTerm && isQuorum', 'isQuorum']],
    swarm: ['deposed', 'churn', 'elections', 'default', 'network'],
    tests: ['packages/raft/src/core/follower-reads.test.ts'],
  },
  {
    key: 'E3',
    title: 'every ReadIndex round has the same number, so late responses confirm a newer round',
    patches: [['raft/core/reads', 'number: ++this.#round,', 'number: (this.#round = 1),']],
    swarm: ['deposed', 'churn', 'elections', 'network', 'default'],
  },
  {
    key: 'E3b',
    title: 'a follower’s ReadIndex request keeps its number when it is asked again, also after a restart',
    patches: [['raft/core/reads', 'request: ++this.#requestNumber,', 'request: (this.#requestNumber = 7),']],
    swarm: ['deposed', 'churn', 'elections', 'network', 'default'],
    tests: ['packages/raft/src/core/follower-reads.test.ts'],
  },
  {
    key: 'E4',
    title: 'reads join a round that began before them',
    patches: [['raft/core/reads', 'this.#waiting.push(origin);', '(this.#active?.origins ?? this.#waiting).push(origin);']],
    swarm: ['default', 'elections', 'load'],
  },
  {
    key: 'E5',
    title: 'a confirmed read does not wait until its index is applied',
    patches: [['raft/replica/reads/reads', 'if (confirmed.index <= index)', 'if (true)']],
    swarm: ['default', 'elections'],
  },
  {
    key: 'E6',
    title: 'a single member serves reads before it has committed anything since its start',
    patches: [
      [
        'raft/core/read-index',
        'if (state.log.termAt(state.commitIndex) !== state.term)\n        return;',
        'if (state.log.termAt(state.commitIndex) !== state.term && state.configuration.voters.length > 1)\n        return;',
      ],
    ],
    swarm: ['lone'],
  },
  {
    key: 'E7',
    title: 'the lease lasts two election timeouts, without check-quorum',
    patches: [[...leaseEnd, 'return nowMs < record.startedMs + 2 * electionTimeoutMs;'], noCheckQuorum],
    swarm: ['leases'],
  },
  {
    key: 'E7b',
    title: 'the lease is counted from the response, not from the request',
    patches: [
      [...leaseEnd, 'return nowMs < (record.answeredMs ?? -Infinity) + electionTimeoutMs / (1 + leaseReads.maxClockDrift);'],
      ['raft/core/lease', 'leadership.provenRound = record;', 'leadership.provenRound = record;\n    record.answeredMs = state.nowMs;'],
    ],
    swarm: ['leases'],
  },
  {
    key: 'E7c',
    title: 'the lease ignores clock drift',
    patches: [[...leaseEnd, 'return nowMs < record.startedMs + electionTimeoutMs;']],
    swarm: ['leases'],
  },
  {
    key: 'E7d',
    title: 'the age of a state is counted from the ReadIndex response, not from the request',
    patches: [['raft/core/freshness', 'this.prove(issued.atMs, index, applied);', 'this.prove(this.#issued.at(-1).atMs, index, applied);']],
    swarm: ['leases', 'deposed', 'churn'],
    tests: ['packages/raft/src/core'],
  },
  {
    key: 'E8',
    title: 'the lease is measured on the wall clock',
    patches: [
      [...leaseEnd, 'return Date.now() < record.wallMs + electionTimeoutMs / (1 + leaseReads.maxClockDrift);'],
      ['raft/core/lease', 'startedMs: state.nowMs, index, stamps', 'startedMs: state.nowMs, wallMs: Date.now(), index, stamps'],
    ],
    swarm: ['leases'],
  },
  {
    key: 'E9',
    title: 'lease reads go on while leadership is being transferred',
    patches: [
      ['raft/core/lease', 'leaseReads === null || leadership.transfer !== null || leadership.retiresAtMs !== null', 'leaseReads === null'],
    ],
    swarm: ['leases'],
  },
  {
    key: 'E9b',
    title: 'the earlier lease stays valid after a failed leadership transfer',
    patches: [['raft/core/lease', 'record.number <= leadership.leaseAboveRound', 'false']],
    swarm: ['leases'],
    tests: ['packages/raft/src/core'],
  },
  {
    key: 'E10',
    title: 'lease reads run without leader stickiness and check-quorum',
    patches: [
      ['raft/core/election', 'export function isSticky(state, message) {', 'export function isSticky(state, message) {\n    return false;'],
      noCheckQuorum,
    ],
    swarm: ['leases'],
  },
  {
    key: 'E11',
    title: 'a voter that was restarted votes within the old leader’s lease',
    patches: [['raft/core/state', 'if (options.leaseReads !== null)\n', 'if (false)\n']],
    swarm: ['leases'],
    tests: ['packages/raft/src/core/lease.test.ts'],
  },
  {
    key: 'E12',
    title: 'the lease is checked only at each tick, so a pause can outlast it',
    patches: [
      ['raft/core/read-index', 'if (leaseHolds(state, leadership, state.nowMs)) {', 'if (leadership.leased === true) {'],
      [
        'raft/core/leader',
        '    compactLog(state);\n    let isDue',
        '    compactLog(state);\n    leadership.leased = leaseHolds(state, leadership, state.nowMs);\n    let isDue',
      ],
      ['raft/core/leader', "import { startRoundIfDue } from './lease.js';", "import { startRoundIfDue, leaseHolds } from './lease.js';"],
    ],
    swarm: ['leases'],
  },
  {
    key: 'E13',
    title: 'a member that does not lead answers a follower’s ReadIndex request with its own commit index',
    patches: [
      ['raft/core/read-index', "request }, 'NOT_LEADER')", 'request }, state.commitIndex)'],
      ['raft/core/read-index', 'if (message.from !== state.leaderId)\n        return;', ''],
    ],
    swarm: ['deposed', 'churn', 'elections', 'network', 'default'],
    tests: ['packages/raft/src/core/follower-reads.test.ts'],
  },
  {
    key: 'VC1',
    title: 'the value cache misses all but the first key of a range delete',
    patches: [
      [
        'machine/mvcc/writer',
        'this.#changes?.changed(key);',
        'if (this.#place === 1 || (flags & EventFlag.deletion) === 0) this.#changes?.changed(key);',
      ],
    ],
    swarm: ['cache'],
  },
  {
    key: 'VC2',
    title: 'the value cache serves an expired key until it is deleted',
    patches: [['machine/machine/batched-gets', 'latestMs <= liveUntilMs && ', '']],
    swarm: ['cache'],
  },
  {
    key: 'VC3',
    title: 'the value cache survives a snapshot from the leader',
    patches: [
      [
        'machine/machine/kv-state-machine',
        'this.#journal.changes.allChanged();\n            this.watches.restored();',
        'this.watches.restored();',
      ],
    ],
    swarm: ['cache'],
  },
  {
    key: 'VC4',
    title: 'the value cache survives a restart of its member',
    patches: [['kv/store/caching-backend', '() => new ValueCache(cacheBytes)', '() => (member.cache ??= new ValueCache(cacheBytes))']],
    swarm: ['cache'],
  },
  {
    key: 'VC5',
    title: 'a former single node still reads at once after other voters have joined',
    patches: [['raft/core/core', 'needsNoRound(this.#state)', "(this.wasAlone ||= needsNoRound(this.#state)) && this.role === 'leader'"]],
    swarm: ['cache'],
  },
  {
    key: 'VC6',
    title: 'a single node serves an expired key at once',
    patches: [['service/store/replica-store', 'gets: query.gets, time }', 'gets: query.gets }']],
    swarm: ['cache'],
  },
  {
    key: 'VC7',
    title: "a single node's value cache survives a restart of its member",
    patches: [['kv/store/immediate-gets', 'this.#cached?.reader !== reader', 'this.#cached === null']],
    swarm: ['cache'],
  },
]
