// @ts-check
/** Bugs in clients and sessions (mutant keys that start with G), and in liveness, overload and operations (keys that start with H). */
/** @type {import('../catalogue.mjs').Mutant[]} */
export const clients = [
  {
    key: 'G1',
    title: 'a repeated write is executed again',
    patches: [
      [
        'machine/machine/sessions',
        '\n            return { answer };',
        ' {\n            session.results.delete(stamp.sequence);\n            this.#results -= 1;\n            this.#responseBytes -= responseBytesOf(answer);\n        }',
      ],
    ],
    swarm: ['sessions', 'deposed', 'churn', 'elections', 'network', 'default'],
  },
  {
    key: 'G2',
    title: 'the responses of sessions are kept in memory only, not in snapshots',
    patches: [['machine/machine/snapshot-codec', 'results.set(sequence, readResult(reader));', 'readResult(reader);']],
    swarm: ['snapshots', 'default'],
  },
  {
    key: 'G3',
    title: 'sessions expire by the member’s own clock',
    patches: [
      [
        'machine/machine/kv-state-machine',
        'this.#sessions.advance(entry.timeMs);',
        'this.#sessions.advance(Math.floor(this.#clock === null ? entry.timeMs : this.#clock.now()));',
      ],
    ],
    swarm: ['default', 'elections'],
  },
  {
    key: 'G3b',
    title: 'cluster time keeps the timestamp of a truncated entry',
    patches: [['raft/core/follower', 'state.timeMs = entry.timeMs;', 'state.timeMs = Math.max(state.timeMs, entry.timeMs);']],
    swarm: ['deposed', 'elections', 'default'],
  },
  {
    key: 'G4',
    title: 'a write with an unknown session recreates that session',
    patches: [
      [
        'machine/machine/sessions',
        "const session = this.#use(stamp.session);\n        if (session === null)\n            return { refused: 'SESSION_EXPIRED' };",
        "let session = this.#use(stamp.session);\n        if (session === null) {\n            const old = this.#sessions.get(stamp.session);\n            if (old !== undefined)\n                this.#remove(old);\n            this.#add({ owner: this.#owner, id: stamp.session, nonce: String(stamp.session).padStart(16, '0').slice(-16), ttlMs: 1000, lastActiveMs: this.#timeMs, firstUnanswered: 1, results: new Map() });\n            session = this.#use(stamp.session);\n        }",
      ],
    ],
    swarm: ['sessions', 'default'],
    tests: ['packages/machine/src/machine/sessions.test.ts'],
  },
  {
    key: 'G5',
    title: 'a session keeps only its newest response, and returns it for earlier requests too',
    patches: [
      [
        'machine/machine/sessions',
        'session.results.set(stamp.sequence, result);\n        this.#results += 1;',
        'this.#results += 1 - session.results.size;\n        session.results.clear();\n        session.results.set(stamp.sequence, result);',
      ],
      [
        'machine/machine/sessions',
        'const answer = session.results.get(stamp.sequence);',
        'const [newest] = session.results;\n        const answer = newest !== undefined && stamp.sequence <= newest[0] ? newest[1] : undefined;',
      ],
    ],
    swarm: ['sessions', 'default', 'elections'],
  },
  {
    key: 'G6',
    title: 'a client reports a timeout as a failure',
    patches: [['kv/api/calls/call', 'this.carrier?.withdraw(this) === true', 'this.carrier?.withdraw(this) === null']],
    swarm: ['sessions', 'deposed', 'churn', 'elections', 'default', 'network'],
  },
  {
    key: 'G7',
    title: 'a forwarded write of unknown outcome is forwarded again',
    patches: [['service/store/replica-store', '!TRANSIENT.has(error.code)', 'false']],
    swarm: ['deposed'],
    tests: ['packages/service/src/store/replica-store.test.ts'],
  },
  {
    key: 'G8',
    title: 'the leader commits an entry once its own disk has it',
    patches: [
      [
        'raft/core/leader',
        'const index = asIndex(quorumValue(state.configuration, matchIndexOf));',
        'const index = state.log.stableIndex;',
      ],
    ],
    swarm: ['default', 'elections'],
  },
  {
    key: 'G9',
    title: 'callers are not told that leadership was lost',
    patches: [['raft/replica/driver', 'this.#proposals.leadershipEnded(leads ? core.term : null, core.commitIndex);', '']],
    swarm: ['drills'],
    tests: ['packages/raft/src/replica/driver.test.ts'],
  },
  {
    key: 'G10',
    title: 'a proposal gets the result of another entry at its index',
    patches: [
      ['raft/replica/calls/proposals', 'if (proposal.term === term) {', 'if (true) {'],
      ['raft/replica/calls/proposals', 'if (proposal.index <= commitIndex || proposal.term === leaderTerm)', 'if (true)'],
    ],
    swarm: ['sessions', 'deposed', 'churn', 'elections', 'default', 'network'],
  },
  {
    key: 'G11',
    title: 'a member that has lost its leader still names it, and names itself after stepping down',
    patches: [
      [
        'raft/core/election',
        '    state.leaderId = leaderId;\n    state.votes',
        '    state.leaderId = leaderId ?? state.leaderId;\n    state.votes',
      ],
    ],
    swarm: ['deposed', 'churn', 'elections', 'default'],
    tests: ['packages/raft/src/core/paper-elections.test.ts', 'packages/raft/src/core/core.test.ts'],
  },
  {
    key: 'G11b',
    title: 'a client follows every leader hint at once and without a limit',
    patches: [
      ['client/leader-finder', 'if (hint !== null && !this.#tried.has(hint) && this.#hops < MAX_HOPS) {', 'if (hint !== null) {'],
      ['client/leader-finder', "hint === undefined || hint === '' || hint === endpoint ||", "hint === undefined || hint === '' ||"],
    ],
    swarm: ['deposed', 'churn', 'elections'],
    budget: 10,
    tests: ['packages/client/src/client.test.ts'],
  },
  {
    key: 'G12',
    title: 'writes under a lock do not check that the lock is still held',
    patches: [['kv/api/calls/transactions', 'const compares = fence === undefined ? [] : [fenceCompare(fence)];', 'const compares = [];']],
    swarm: ['store'],
    tests: ['packages/kv/src/libraries/coordination/mutual-exclusion.slow.test.ts'],
  },
  {
    key: 'H1',
    title: 'no heartbeat is sent while appends are in flight',
    patches: [
      [
        'raft/core/leader',
        'if (state.nowMs >= progress.retry.atMs)',
        'if (progress.inflight.count > 0) {\n        progress.pacing.nextHeartbeatMs = Math.max(progress.pacing.nextHeartbeatMs, state.nowMs + state.options.heartbeatIntervalMs);\n        progress.pacing.notifyAtMs = Infinity;\n    }\n    if (state.nowMs >= progress.retry.atMs)',
      ],
    ],
    swarm: ['network', 'default', 'snapshots'],
    budget: 10,
    tests: ['packages/raft/src/core/paper-replication.test.ts'],
  },
  {
    key: 'H2',
    title: 'responses to heartbeats wait for the disk',
    patches: [['raft/core/follower', 'state.send(isStateBehind(state)', 'state.sendAfterPersist(isStateBehind(state)']],
    swarm: ['disk'],
    budget: 10,
    tests: ['packages/raft/src/core/paper-replication.test.ts'],
  },
  {
    key: 'H3',
    title: 'a leader accepts commands without a limit',
    patches: [['raft/core/leader', 'isDiskBehind || (bytes > 0 &&', 'isDiskBehind || (false &&']],
    swarm: ['default', 'elections', 'network'],
    budget: 10,
    tests: ['packages/raft/src/core/paper-replication.test.ts'],
  },
  {
    key: 'H4',
    title: 'a divergent log is probed entry by entry',
    patches: [
      [
        'raft/core/replication',
        'Math.max(1, Math.min(wanted, prevLogIndex))',
        'Math.max(1, Math.min(prevLogIndex, wanted + prevLogIndex))',
      ],
    ],
    swarm: ['deposed', 'churn', 'elections'],
    budget: 10,
    tests: ['packages/raft/src/core/paper-replication.test.ts'],
  },
  {
    key: 'H5',
    title: 'the number of pending reads has no limit',
    patches: [['raft/replica/reads/reads', 'if (this.#pending >= this.#maxPending) {', 'if (false) {']],
    swarm: ['default', 'elections', 'network'],
    tests: ['packages/raft/src/replica'],
  },
  {
    key: 'H6',
    title: 'a snapshot is built without yielding to the event loop',
    patches: [['machine/scheduling/pacing', 'if (nowMs - sliceStartMs < sliceMs)', 'if (true)']],
    swarm: [],
    tests: ['packages/machine/src/machine/kv-state-machine.slow.test.ts'],
  },
  {
    key: 'H7',
    title: 'a member counts as caught up when it knows a leader',
    patches: [['raft/replica/calls/waits', 'await this.#host.readIndex(options);\n                return;', 'return;']],
    swarm: [],
    tests: ['packages/raft/src/replica/replica.test.ts'],
  },
  {
    key: 'H8',
    title: 'closing does not wait for work in flight',
    patches: [['raft/replica/scheduling/work-in-flight', 'while (this.#count > 0)', 'while (false)']],
    swarm: ['default'],
    budget: 10,
    tests: ['packages/raft/src/replica/cluster.test.ts'],
  },
  {
    key: 'H9',
    title: 'a command of a newer version is skipped',
    patches: [
      ['machine/model/command', "if (error instanceof BalsaError && error.code === 'MALFORMED')\n            return null;", 'return null;'],
    ],
    swarm: [],
    tests: ['packages/machine/src/machine/kv-state-machine.slow.test.ts'],
  },
]
