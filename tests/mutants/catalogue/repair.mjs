// @ts-check
/**
 * Bugs in repair, divergence, responses to forwarded commands, the sessions of replicate() and the data model. These mutants' keys start
 * with R.
 */
/** @type {import('../catalogue.mjs').Mutant[]} */
export const repair = [
  {
    key: 'R1',
    title: 'a member that the majority contradicts keeps serving',
    patches: [['service/background/duties', "if (suspect === 'this')", 'if (false)']],
    swarm: ['diverged'],
  },
  {
    key: 'R2',
    title: 'a restart forgets a divergence',
    patches: [['service/background/duties', "new LostLogError(text, 'peer')", "new LostLogError(text, 'local')"]],
    swarm: ['diverged'],
  },
  {
    key: 'R3',
    title: 'a member with a damaged state also discards its intact log',
    patches: [['raft/repair/self-repair', 'isLost ? null : await findIntactLog(files)', 'null']],
    swarm: ['refetch'],
  },
  {
    key: 'R4',
    title: 'a fetched state is installed under the wrong term',
    patches: [['raft/repair/fetch', 'const { description } = chunk;', 'const description = { ...chunk.description, term: 0 };']],
    swarm: ['refetch'],
  },
  {
    key: 'R5',
    title: 'the vote floor is not read at a restart',
    patches: [['raft/log/durable-storage', '{ voteFloor: repair.term }', '{}']],
    tests: ['packages/raft/src/repair/guarded-transport.test.ts'],
  },
  {
    key: 'R6',
    title: 'the vote floor is erased from the disk before the member has caught up',
    patches: [['raft/repair/guarded-transport', 'return lastTerm >= repair.term;', 'return true;']],
    tests: ['packages/raft/src/repair/guarded-transport.test.ts'],
  },
  {
    key: 'R7',
    title: 'a rolled-back log is kept when the state is damaged too',
    patches: [['raft/repair/session', 'this.rollback ??= detectRollback(', 'detectRollback(']],
    tests: ['packages/raft/src/repair/fetch.test.ts'],
  },
  {
    key: 'R8',
    title: 'a single node drops damaged entries that it has not applied',
    patches: [['raft/repair/trim', ' || !tail.isComplete', '']],
    tests: ['packages/raft/src/repair/trim.test.ts'],
  },
  {
    key: 'R9',
    title: 'after an accepted rollback, the older copies elect a leader',
    patches: [['raft/core/election', 'state.needsEveryVote &&', 'false &&']],
    tests: ['packages/raft/src/repair/accept-rollback.test.ts'],
  },
  {
    key: 'R10',
    title: 'the response to a retransmitted forward names another index',
    patches: [['raft/replica/forwarding/inbox', 'this.#respond(stream, sequence, known);', 'this.#respond(stream, sequence, 1);']],
    swarm: ['replicated'],
  },
  {
    key: 'R11',
    title: 'a session of replicate() applies a retried command again',
    patches: [
      ['raft/replica/sessions/session-table', 'session.applied.get(sequence) ?? ', ''],
      ['raft/replica/sessions/session-table', 'session?.applied.get(sequence) === undefined', 'true'],
      ['raft/replica/sessions/session-table', 'commands?.get(sequence) === undefined', 'true'],
    ],
    swarm: ['replicated'],
  },
  {
    key: 'R12',
    title: 'a keep-alive does not extend the lease',
    patches: [['machine/mvcc/lease-writes', 'this.#set(id, ttlMs, timeMs + (opens || isOpen(lease) ? OPEN_TIME : ttlMs), lease);', ';']],
    swarm: ['model'],
  },
]
