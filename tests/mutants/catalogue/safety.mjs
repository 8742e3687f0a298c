// @ts-check
/** Safety bugs that are specific to Balsa, mostly in the key/value store. These mutants' keys start with I. */
/** @type {import('../catalogue.mjs').Mutant[]} */
export const safety = [
  {
    key: 'I1',
    title: 'a busy leader overwrites its uncommitted entries',
    patches: [
      [
        'raft/core/leader',
        'const firstIndex = asIndex(state.log.lastIndex + 1);',
        'if (state.log.lastIndex > state.commitIndex + 1 + proposals.length) state.log.append([{ ...proposals[0], term: state.term, index: state.commitIndex + 1, timeMs }]);\nconst firstIndex = asIndex(state.log.lastIndex + 1);',
      ],
    ],
    swarm: ['drills'],
  },
  {
    key: 'I2',
    title: 'a delayed message lowers the commit index',
    patches: [['raft/core/state', 'if (index <= this.commitIndex)', 'if (index === this.commitIndex)']],
    swarm: ['deposed', 'network'],
  },
  {
    key: 'I3',
    title: 'the state becomes durable before the log',
    patches: [['machine/machine/durable-state', 'backend.limitDurability(index)', 'undefined']],
    swarm: ['late'],
  },
  {
    key: 'I4',
    title: 'a known member is accepted with a new disk',
    patches: [
      [
        'raft/log/incarnation-table',
        'if (known !== undefined)\n            return known;',
        'if (known !== undefined)\n            return incarnation;',
      ],
    ],
    swarm: ['repair'],
  },
  {
    key: 'I5',
    title: 'a put reports the create revision as its revision',
    patches: [['kv/api/calls/results', 'revision: modRevision,', 'revision: createRevision,']],
    swarm: ['drills'],
  },
  {
    key: 'I6',
    title: 'stale reads reuse the first key of their connection',
    patches: [
      [
        'service/native/request-handler',
        "{ type: 'get', key }",
        "{ type: 'get', key: request.consistency === 'stale' ? (this.staleKey ??= key.slice()) : key }",
      ],
    ],
    swarm: ['calm'],
  },
  {
    key: 'I7',
    title: 'a lock is granted without waiting for the holder',
    patches: [['kv/libraries/coordination/queue', 'if (before === null)', 'if (true)']],
    swarm: ['drills'],
  },
  {
    key: 'I8',
    title: 'a watch reports each event of a transaction as the last of its revision',
    patches: [['kv/api/calls/watch-call', 'more: continues, bytes', 'more: false, bytes']],
    swarm: ['drills'],
  },
  {
    key: 'I9',
    title: 'a lease expires after half its TTL',
    patches: [['machine/mvcc/lease-writes', 'timeMs + granted', 'timeMs + Math.floor(granted / 2)']],
    swarm: ['drills'],
  },
  {
    key: 'OL1',
    title: 'a new leader makes no allowance for the renewals that the log lacks',
    patches: [['service/store/lease-keeper', 'renewedAtMs: electedAtMs,', 'renewedAtMs: 0,']],
    swarm: ['store'],
    tests: ['packages/service/src/store/lease-keeper.slow.test.ts'],
  },
  {
    key: 'OL2',
    title: "a new leader's allowance for unlogged renewals is a second too long",
    patches: [['service/store/lease-keeper', 'renewedAtMs: electedAtMs,', 'renewedAtMs: electedAtMs + 1000,']],
    swarm: ['store'],
  },
  {
    key: 'I10',
    title: 'a resumed watch repeats its last revision',
    patches: [['kv/api/calls/watch-call', 'this.#nextRevision = revision + 1;', 'this.#nextRevision = revision;']],
    swarm: ['store'],
  },
  {
    key: 'I11',
    title: 'a resumed watch skips revisions',
    patches: [['kv/api/calls/watch-call', 'startRevision: this.#nextRevision }', 'startRevision: number > 1 ? 0 : this.#nextRevision }']],
    swarm: ['store'],
  },
  {
    key: 'I12',
    title: 'the result of an increment is not kept for retries',
    patches: [
      [
        'machine/machine/command-executor',
        'const refusal = this.#recordedRefusal(writes, command);',
        'const refusal = this.#recordedRefusal(writes, command);\n' +
          "if (refusal === null && command.type === 'increment') return writes.execute(command, index, this.#sessions.timeMs);",
      ],
    ],
    swarm: ['store'],
  },
  {
    key: 'I13',
    title: 'the failure of a write also rejects a promise that nobody awaits',
    patches: [
      [
        'service/native/request-handler',
        'const fail = (error) => answer(this.#failure(id, error));',
        'const fail = (error) => { answer(this.#failure(id, error)); throw error; };',
      ],
    ],
    swarm: ['drills'],
  },
  {
    key: 'I14',
    title: 'a preallocated segment is reused after a restart, although its fsync may have failed',
    patches: [['raft/log/spare-pool', 'await this.#fileSystem.remove(`', 'this.#ready.push(`']],
    swarm: [],
    tests: ['packages/sim/src/swarm/failed-sync.slow.test.ts'],
  },
]
