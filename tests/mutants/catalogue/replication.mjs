// @ts-check
/** Bugs in commitment and log matching. These mutants' keys start with B. */
/**
 * A patch that makes the leader lower `nextIndex` further than necessary, which Raft allows. Some mutants need it to show their bug.
 * Unpatched, the leader finds the exact last matching entry, and its first accepted append truncates any conflict.
 */
const furtherBack = [
  'raft/core/replication',
  'Math.max(1, Math.min(wanted, prevLogIndex))',
  'Math.max(1, Math.min(wanted, prevLogIndex) - 4)',
]
/** @type {import('../catalogue.mjs').Mutant[]} */
export const replication = [
  {
    key: 'B1',
    title: 'an entry of an older term is committed by counting',
    patches: [
      ['raft/core/leader', '|| index > state.log.lastIndex || state.log.termAt(index) !== state.term)', '|| index > state.log.lastIndex)'],
    ],
    swarm: ['deposed', 'churn', 'elections', 'default', 'network'],
  },
  {
    key: 'B2',
    title: 'the median is off by one',
    patches: [['raft/core/quorum', 'values[Math.floor(values.length / 2)]', 'values[Math.floor((values.length - 1) / 2)]']],
    swarm: ['default', 'elections'],
  },
  {
    key: 'B2b',
    title: 'the median is taken from an unsorted list',
    patches: [['raft/core/quorum', 'descending(ids, valueOf);', 'ids.map(valueOf);']],
    swarm: ['default', 'elections'],
  },
  {
    key: 'B3',
    title: 'a heartbeat raises the term of a leader, which steps down only after its next step (hashicorp)',
    patches: [
      [
        'raft/core/core',
        '    dispatchMessage(state, type, message);\n}',
        '    dispatchMessage(state, type, message);\n}\nfunction stepDownLate(state, message) {\n    state.setTerm(message.term, null);\n    state.late = message;\n}',
      ],
      [
        'raft/core/core',
        'if (term > state.term && !isPreVoteTraffic(message))',
        "if (term > state.term && state.role === 'leader' && type === 'heartbeat') {\n        stepDownLate(state, message);\n        return;\n    }\n    if (term > state.term && !isPreVoteTraffic(message))",
      ],
      [
        'raft/core/core',
        "if (input.type === 'message') {\n            receive(state, input.message);",
        "if (state.late && (input.type === 'message' || input.type === 'tick')) {\n            state.late = null;\n            becomeFollower(state, state.term, null, 'late');\n        }\n        if (input.type === 'message') {\n            receive(state, input.message);",
      ],
    ],
    swarm: ['deposed', 'churn', 'elections', 'default', 'network'],
  },
  {
    key: 'B4',
    title: 'acknowledgements from a leader’s earlier term count in its next one',
    patches: [
      ['raft/core/leader', 'progress: new Map(),', 'progress: state.oldProgress ?? new Map(),'],
      [
        'raft/core/leader',
        "invariant(leadership !== null, 'a leader has a leadership');",
        "invariant(leadership !== null, 'a leader has a leadership');\n    state.oldProgress = leadership.progress;",
      ],
    ],
    swarm: ['deposed', 'churn', 'elections', 'default', 'network'],
  },
  {
    key: 'B4b',
    title: 'responses of an older term are counted',
    patches: [['raft/core/core', 'if (term < state.term) {', "if (term < state.term && type !== 'appendEntriesResponse') {"]],
    swarm: ['deposed', 'churn', 'elections', 'network', 'default'],
    budget: 10,
    tests: ['packages/raft/src/core/paper-replication.test.ts'],
  },
  {
    key: 'B5',
    title: 'an append is accepted whenever its prevLogIndex is in the log',
    patches: [
      [
        'raft/core/follower',
        'if (prevLogIndex > state.commitIndex && term !== message.prevLogTerm) {',
        'if (prevLogIndex > state.log.lastIndex) {',
      ],
      ['raft/core/follower', 'if (term !== null && term !== message.prevLogTerm)', 'if (false)'],
    ],
    swarm: ['deposed', 'churn', 'elections', 'default', 'network'],
  },
  {
    key: 'B6',
    title: 'a follower acknowledges its own last index instead of the append’s',
    patches: [
      ['raft/core/follower', 'respond(state, message, lastNew, null);', 'respond(state, message, state.log.lastIndex, null);'],
      furtherBack,
    ],
    swarm: ['deposed', 'churn', 'elections', 'default', 'network'],
  },
  {
    key: 'B7',
    title: 'every append truncates the log after its prevLogIndex, also when the entries are there',
    patches: [
      [
        'raft/core/follower',
        'if (term === entry.term)\n            continue;',
        'if (term === entry.term && entry.index <= state.commitIndex)\n            continue;',
      ],
    ],
    swarm: ['deposed', 'churn', 'network', 'default'],
  },
  {
    key: 'B8',
    title: 'a conflicting entry is kept, and the append is accepted',
    patches: [
      [
        'raft/core/follower',
        'if (entry.index > state.commitIndex)\n            return i;',
        'if (entry.index > state.commitIndex) {\n            if (term !== null)\n                continue;\n            return i;\n        }',
      ],
    ],
    swarm: ['deposed', 'churn', 'elections', 'default', 'network'],
  },
  {
    key: 'B9',
    title: 'a stale append truncates committed entries',
    patches: [
      [
        'raft/core/follower',
        'if (term === entry.term)\n            continue;\n        if (entry.index > state.commitIndex)\n            return i;',
        'return i;',
      ],
      [
        'raft/core/follower',
        "invariant(first.index > state.commitIndex, 'committed entries are never replaced'",
        "invariant(true, 'committed entries are never replaced'",
      ],
    ],
    swarm: ['deposed', 'churn', 'network', 'default'],
  },
  {
    key: 'B10',
    title: 'a follower caps the commit index at its own last index instead of the append’s',
    patches: [
      ['raft/core/follower', 'Math.min(message.leaderCommit, lastNew)', 'Math.min(message.leaderCommit, state.log.lastIndex)'],
      furtherBack,
    ],
    swarm: ['deposed', 'churn', 'elections', 'default', 'network'],
  },
  {
    key: 'B11',
    title: 'a heartbeat carries the leader’s commit index, not capped at the follower’s match index',
    patches: [
      [
        'raft/core/leader',
        'const commit = asIndex(Math.min(progress.matchIndex, state.commitIndex));',
        'const commit = state.commitIndex;',
      ],
    ],
    swarm: ['deposed', 'churn', 'elections', 'default', 'network'],
  },
  {
    key: 'B12',
    title: 'every rejection moves nextIndex, even a stale one below the match index',
    patches: [
      ['raft/core/replication', "if (progress.state === 'snapshot' || prevLogIndex <= progress.matchIndex)\n        return false;", ''],
      ['raft/core/replication', "if (progress.state === 'probe' && prevLogIndex !== progress.nextIndex - 1)\n        return false;", ''],
      ['raft/core/progress', 'Math.max(nextIndex, this.matchIndex + 1)', 'nextIndex'],
    ],
    swarm: ['network', 'snapshots', 'default'],
    budget: 10,
    tests: ['packages/raft/src/core/paper-replication.test.ts'],
  },
  {
    key: 'B13',
    title: 'appends use nextIndex as prevLogIndex',
    patches: [
      [
        'raft/core/replication',
        'asIndex(progress.nextIndex - 1);\n        const prevLogTerm',
        'asIndex(progress.nextIndex);\n        const prevLogTerm',
      ],
    ],
    swarm: ['default'],
  },
  {
    key: 'B14',
    title: 'an append that exceeds the size limit omits an entry in its middle',
    patches: [
      [
        'raft/core/log-view',
        'return this.#cache.slice(start, end);',
        'const sent = this.#cache.slice(start, Math.min(end + 1, limit));\n        return end < limit && sent.length > 2 ? sent.filter((_entry, at) => at !== sent.length - 2) : sent;',
      ],
    ],
    swarm: ['default', 'network'],
  },
  {
    key: 'B15',
    title: 'the entry cache keeps truncated entries',
    patches: [
      ['raft/log/log-state', 'this.cache.truncateFrom(index);', ''],
      [
        'raft/log/entry-cache',
        "invariant(this.length === 0 || entry.index === this.firstIndex + this.length, 'cached entries are contiguous', { index: entry.index });",
        'if (this.length > 0 && entry.index !== this.firstIndex + this.length)\n            return;',
      ],
    ],
    swarm: ['deposed', 'churn', 'elections', 'default', 'network'],
    tests: ['packages/raft/src/log'],
  },
  {
    key: 'B16',
    title: 'a late disk write marks the entries that replaced its own as durable',
    patches: [
      ['raft/core/log-view', 'for (const write of this.#writes)\n            write.lastIndex = Math.min(write.lastIndex, index);', ''],
    ],
    swarm: ['deposed', 'churn', 'elections', 'disk', 'default'],
    tests: ['packages/raft/src/core/log-view.test.ts'],
  },
  {
    key: 'B17',
    title: 'the leader counts itself before its own disk has the entry',
    patches: [
      ['raft/core/leader', 'syncedIndexOf(state, id);', '(id === state.id ? state.log.lastIndex : syncedIndexOf(state, id));'],
      [
        'raft/core/leader',
        'state.effects.proposalOutcome({ ref, index: asIndex(index++), term: state.term });\n    }\n    broadcast(state, leadership, false);',
        'state.effects.proposalOutcome({ ref, index: asIndex(index++), term: state.term });\n    }\n    broadcast(state, leadership, false);\n    advanceCommit(state, leadership);',
      ],
    ],
    swarm: ['default'],
  },
  {
    key: 'B18',
    title: 'a heartbeat response does not restart stalled replication',
    patches: [['raft/core/replication', 'probeAgain(state, progress);\n    }', '}\n    else if (true) return;']],
    swarm: ['network', 'default'],
  },
  {
    key: 'B19',
    title: 'a failed read of a snapshot chunk stops replication to that peer',
    patches: [
      [
        'raft/core/snapshot-sending',
        'const backoffMs = ',
        'transfer.atMs = Infinity;\n    transfer.phase = "waiting";\n    return;\n    const backoffMs = ',
      ],
    ],
    swarm: ['snapshots', 'disk', 'default'],
    budget: 10,
    tests: ['packages/raft/src/core/paper-snapshots.test.ts'],
  },
  {
    key: 'B20',
    title: 'a full window of lost appends stays full',
    patches: [
      [
        'raft/core/replication',
        'sendEmptyAppend(state, progress);\n        else\n            replicate(state, progress, stalled);',
        'void 0;\n        else\n            replicate(state, progress, false);',
      ],
    ],
    swarm: ['network', 'default'],
  },
]
