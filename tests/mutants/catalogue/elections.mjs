// @ts-check
/** Bugs in elections and votes. These mutants' keys start with A. */
/** @type {import('../catalogue.mjs').Mutant[]} */
export const elections = [
  {
    key: 'A1',
    title: 'stepping down forgets the vote of the present term',
    patches: [
      [
        'raft/core/election',
        'state.setTerm(term, null);\n    changeRole',
        'state.setTerm(term, null);\n    else\n        state.votedFor = null;\n    changeRole',
      ],
      [
        'raft/log/wal',
        "invariant(!changesVote, 'a vote is never changed within a term'",
        "invariant(true || !changesVote, 'a vote is never changed within a term'",
      ],
    ],
    swarm: ['churn', 'deposed', 'elections', 'default'],
  },
  {
    key: 'A1b',
    title: 'following a leader forgets the vote (redpanda)',
    patches: [
      [
        'raft/core/election',
        'state.stickiness.promisedTo = leaderId;',
        'state.stickiness.promisedTo = leaderId;\n    state.votedFor = null;',
      ],
    ],
    swarm: ['churn', 'deposed', 'elections', 'default'],
  },
  {
    key: 'A1c',
    title: 'a member grants a second vote in one term',
    patches: [['raft/core/election', ' && (state.votedFor === null || state.votedFor === message.from)', '']],
    swarm: [],
    tests: ['packages/raft/src/core/paper-elections.test.ts'],
  },
  {
    key: 'A2',
    title: 'a vote is sent before it is on disk',
    patches: [
      [
        'raft/core/state',
        'if (sequence > this.#persistedSequence)\n            this.#hold',
        "if (sequence > this.#persistedSequence && !(message.type === 'requestVoteResponse' && message.to !== this.id))\n            this.#hold",
      ],
    ],
    swarm: ['deposed', 'churn', 'elections', 'default'],
  },
  {
    key: 'A3',
    title: 'a candidate requests votes and counts its own before its own vote is on disk',
    patches: [
      [
        'raft/core/state',
        'if (sequence > this.#persistedSequence)\n            this.#hold',
        "if (sequence > this.#persistedSequence && !(message.type === 'requestVoteResponse' && message.to === this.id))\n            this.#hold",
      ],
      [
        'raft/core/state',
        "!(message.type === 'requestVote' && message.preVote) && message.term",
        "message.type !== 'requestVote' && message.term",
      ],
    ],
    swarm: ['deposed', 'churn', 'elections', 'default'],
  },
  {
    key: 'A4',
    title: 'up-to-date check compares the index only (skiff)',
    patches: [
      [
        'raft/core/election',
        'return message.lastLogTerm > lastTerm || (message.lastLogTerm === lastTerm && message.lastLogIndex >= lastIndex);',
        'return message.lastLogIndex >= lastIndex;',
      ],
    ],
    swarm: ['deposed', 'churn', 'elections', 'default', 'network'],
  },
  {
    key: 'A4b',
    title: 'up-to-date check refuses only when index and term are both worse (liferaft)',
    patches: [
      [
        'raft/core/election',
        'return message.lastLogTerm > lastTerm || (message.lastLogTerm === lastTerm && message.lastLogIndex >= lastIndex);',
        'return !(lastIndex > message.lastLogIndex && lastTerm > message.lastLogTerm);',
      ],
    ],
    swarm: ['deposed', 'churn', 'elections', 'default', 'network'],
  },
  {
    key: 'A4c',
    title: 'up-to-date check compares term and index as a vector',
    patches: [
      [
        'raft/core/election',
        'return message.lastLogTerm > lastTerm || (message.lastLogTerm === lastTerm && message.lastLogIndex >= lastIndex);',
        'return message.lastLogTerm >= lastTerm && message.lastLogIndex >= lastIndex;',
      ],
    ],
    swarm: ['deposed', 'churn', 'elections', 'default', 'network'],
    budget: 10,
    tests: ['packages/raft/src/core/paper-elections.test.ts'],
  },
  {
    key: 'A5',
    title: 'a rejected candidate is recorded as voted for, and wins the vote when it retries (without pre-vote)',
    patches: [
      [
        'raft/core/election',
        'if (!mayVote || promised || !upToDate) {',
        'if (!mayVote || promised || (!upToDate && (message.preVote || state.votedFor !== message.from))) {\n        if (mayVote && !promised && !message.preVote)\n            state.setTerm(state.term, message.from);',
      ],
      ['raft/core/election', 'if (state.options.preVote)\n        becomePreCandidate', 'if (false)\n        becomePreCandidate'],
      ['raft/core/election', 'if (!state.votes.has(message.from))\n        state', 'state'],
      ['raft/core/election', 'state.votes.has(to) ||', 'state.votes.get(to) === true ||'],
    ],
    swarm: ['deposed', 'churn', 'elections', 'network', 'default'],
  },
  {
    key: 'A6',
    title: 'truncating the log sets the term back to that of the leader’s entry',
    patches: [
      [
        'raft/core/follower',
        'state.log.append(entries);\n    for',
        'if (first.index <= lastIndex)\n        state.term = first.term;\n    state.log.append(entries);\n    for',
      ],
    ],
    swarm: ['deposed', 'churn', 'elections', 'default', 'network'],
  },
  {
    key: 'A6b',
    title: 'a candidate adopts the older term of a delayed append',
    patches: [
      [
        'raft/core/core',
        'if (term < state.term) {',
        "if (term < state.term && type === 'appendEntries' && state.role === 'candidate')\n        state.term = term;\n    if (term < state.term) {",
      ],
    ],
    swarm: ['deposed', 'churn', 'elections', 'network', 'default'],
  },
  {
    key: 'A7',
    title: 'appends are compared with the term of the log, votes with the current term',
    patches: [
      [
        'raft/core/core',
        'if (term < state.term) {',
        "if (term < (type === 'appendEntries' || type === 'heartbeat' ? state.log.lastTerm : state.term)) {",
      ],
    ],
    swarm: ['deposed', 'churn', 'elections', 'network', 'default'],
  },
  {
    key: 'A8',
    title: 'a granted vote carries the term from before the request',
    patches: [
      [
        'raft/core/core',
        'if (term > state.term && !isPreVoteTraffic(message))',
        'state.termBefore = state.term;\n    if (term > state.term && !isPreVoteTraffic(message))',
      ],
      [
        'raft/core/election',
        "state.sendAfterPersist({ type: 'requestVoteResponse', from: state.id, to: message.from, term: state.term, preVote: false, granted: true });",
        "state.sendAfterPersist({ type: 'requestVoteResponse', from: state.id, to: message.from, term: state.termBefore ?? state.term, preVote: false, granted: true });",
      ],
    ],
    swarm: ['deposed', 'churn', 'elections', 'default'],
  },
  {
    key: 'A9',
    title: 'every vote response counts as a granted vote',
    patches: [
      ['raft/core/election', '|| !isVoter(state.configuration, to))', '|| false)'],
      [
        'raft/core/election',
        'const result = voteResult(state.configuration, state.votes);',
        "const granted = [...state.votes.values()].filter(Boolean).length;\n    const result = granted * 2 > state.configuration.voters.length ? 'won' : voteResult(state.configuration, state.votes);",
      ],
    ],
    swarm: ['churn', 'deposed', 'membership'],
    tests: ['packages/raft/src/core/membership.test.ts', 'packages/raft/src/core/paper-elections.test.ts'],
  },
  {
    key: 'A10',
    title: 'grants are counted, so a duplicated one counts twice',
    patches: [
      ['raft/core/election', 'state.voteRetry.count = 0;', 'state.voteRetry.count = 0;\n    state.grants = 0;'],
      [
        'raft/core/election',
        'if (!state.votes.has(message.from))',
        'if (message.granted && !message.preVote)\n        state.grants++;\n    if (!state.votes.has(message.from))',
      ],
      [
        'raft/core/election',
        'const result = voteResult(state.configuration, state.votes);',
        "const enough = state.role === 'candidate' && state.grants * 2 > state.configuration.voters.length;\n    const result = enough ? 'won' : voteResult(state.configuration, state.votes);",
      ],
    ],
    swarm: ['deposed', 'churn', 'elections', 'network', 'default'],
  },
  {
    key: 'A11',
    title: 'refusing a vote resets the election timer',
    patches: [
      [
        'raft/core/election',
        'refuseVote(state, message);\n        if (message.preVote && mayVote',
        'resetElectionTimer(state);\n        refuseVote(state, message);\n        if (message.preVote && mayVote',
      ],
    ],
    swarm: ['deposed', 'churn', 'elections', 'default'],
    budget: 10,
    tests: ['packages/raft/src/core/paper-elections.test.ts'],
  },
  {
    key: 'A12',
    title: 'a message of an old leader resets the election timer',
    patches: [
      ['raft/core/core', 'refuseVote, resetElectionTimer', 'refuseVote, resetElectionTimer'],
      [
        'raft/core/core',
        "case 'installSnapshot':\n            state.send(",
        "case 'installSnapshot':\n            resetElectionTimer(state);\n            state.send(",
      ],
    ],
    swarm: ['deposed', 'churn', 'elections', 'default'],
    budget: 10,
    tests: ['packages/raft/src/core/paper-elections.test.ts'],
  },
  {
    key: 'A13',
    title: 'granting a pre-vote counts as contact with a leader',
    patches: [
      [
        'raft/core/election',
        'if (message.preVote) {\n        state.send',
        'if (message.preVote) {\n        state.leaderContactMs = state.nowMs;\n        resetElectionTimer(state);\n        state.send',
      ],
    ],
    swarm: ['deposed', 'churn', 'elections', 'default'],
    budget: 10,
    tests: ['packages/raft/src/core/paper-elections.test.ts'],
  },
  {
    key: 'A14',
    title: 'a member that knows a leader rejects every pre-vote, however long ago it heard from that leader',
    patches: [
      ['raft/core/election', 'if (state.stickiness.promisedTo === message.from)\n        return false;', ''],
      ['raft/core/election', 'return state.nowMs < state.stickiness.promisedUntilMs;', 'return state.leaderId !== null;'],
    ],
    swarm: ['deposed', 'churn', 'elections', 'default'],
    budget: 10,
    tests: ['packages/raft/src/core/paper-elections.test.ts'],
  },
  {
    key: 'A15',
    title: 'a vote or pre-vote request of an older term is dropped instead of refused',
    patches: [
      [
        'raft/core/core',
        "case 'requestVote':\n            refuseVote(state, message);\n            return;",
        "case 'requestVote':\n            return;",
      ],
    ],
    swarm: ['churn'],
    tests: ['packages/raft/src/core/paper-elections.test.ts', 'packages/raft/src/core/core.test.ts'],
  },
  {
    key: 'A16',
    title: 'the table of votes is not emptied between pre-vote and vote',
    patches: [['raft/core/election', 'state.votes = new Map();', "if (role !== 'candidate')\n        state.votes = new Map();"]],
    swarm: ['deposed', 'churn', 'elections', 'default'],
  },
  {
    key: 'A16b',
    title: 'a pre-candidate still remembers its leader and ignores others',
    patches: [
      [
        'raft/core/election',
        "changeRole(state, 'preCandidate', null, reason);",
        "changeRole(state, 'preCandidate', state.leaderId, reason);",
      ],
      ['raft/core/election', 'return state.nowMs < state.stickiness.promisedUntilMs;', 'return state.leaderId !== null;'],
    ],
    swarm: ['churn', 'elections', 'deposed', 'default'],
  },
  {
    key: 'A17',
    title: 'appends and heartbeats of an older term are dropped without a response',
    patches: [
      [
        'raft/core/core',
        "state.send({ type: 'heartbeatResponse', from: state.id, to: message.from, term: state.term, round: 0, stamp: 0, health: 'unknown' });",
        '',
      ],
    ],
    swarm: ['deposed', 'churn', 'elections', 'default', 'network'],
    budget: 40,
    tests: ['packages/raft/src/core/paper-elections.test.ts', 'packages/raft/src/core/paper-replication.test.ts'],
  },
  {
    key: 'A18',
    title: 'no check-quorum: an isolated leader stays leader',
    patches: [['raft/core/leader', 'if (!state.options.checkQuorum)\n        return Infinity;', 'if (true)\n        return Infinity;']],
    swarm: ['drills'],
    tests: ['packages/raft/src/core/paper-elections.test.ts'],
  },
  {
    key: 'A19',
    title: 'a member campaigns while committed configuration changes are unapplied',
    patches: [],
    reason: 'A configuration holds from its entry on, not from its application: there is no guard that could be removed.',
  },
  {
    key: 'A20',
    title: 'a candidate keeps campaigning after a snapshot replaces its log, and a leader installs snapshots too',
    patches: [
      [
        'raft/core/snapshot-receiving',
        "if (state.role !== 'follower')\n            becomeFollower(state, state.term, state.leaderId, 'a snapshot replaces its log');",
        '',
      ],
      ['raft/core/tables', '    snapshotReceived: ignore,\n', ''],
    ],
    swarm: ['snapshots', 'elections', 'default'],
    budget: 10,
    tests: ['packages/raft/src/core/paper-snapshots.test.ts'],
  },
  {
    key: 'A21',
    title: 'TimeoutNow of an old term, or of a non-leader, is obeyed',
    patches: [
      ['raft/core/core', 'if (term < state.term) {', "if (term < state.term && type !== 'timeoutNow') {"],
      ['raft/core/transfer', '|| state.leaderId !== message.from)', '|| false)'],
    ],
    swarm: ['deposed', 'churn', 'elections', 'network', 'default'],
    budget: 10,
    tests: ['packages/raft/src/core/paper-elections.test.ts'],
  },
  {
    key: 'A21b',
    title: 'proposals are accepted while leadership is being transferred',
    patches: [['raft/core/leader', ': leadership.transfer !== null || leadership.retiresAtMs !== null\n', ': false\n']],
    swarm: ['deposed', 'churn', 'elections'],
    budget: 20,
    tests: ['packages/raft/src/core/paper-elections.test.ts', 'packages/raft/src/core/core.test.ts', 'packages/raft/src/replica'],
  },
  {
    key: 'A22',
    title: 'the election timeout is always the same',
    patches: [['raft/core/election', 'timeoutMs + state.random.next() * timeoutMs;', 'timeoutMs;']],
    swarm: ['calm', 'default', 'elections'],
    budget: 10,
    tests: ['packages/raft/src/core/paper-elections.test.ts'],
  },
]
