/** The guided scenarios. scenarios.slow.test.ts checks the claims of these texts against runs with several seeds. */
import {
  answered,
  append,
  caughtUp,
  type Condition,
  get,
  leads,
  newLeader,
  on,
  partition,
  put,
  type Reference,
  type Scenario,
  started,
  wait,
} from './script.js'

export const SCENARIO_NAMES = ['split-vote', 'partition', 'log-backup', 'figure-8', 'snapshot', 'retry', 'free'] as const
export type ScenarioName = (typeof SCENARIO_NAMES)[number]

const ALL = [1, 2, 3, 4, 5]
const PAPER = { preVote: false, checkQuorum: false }
/** An election timeout so long that no timer fires by itself, so the script chooses the candidates. */
const SLOW_TIMERS = { ...PAPER, electionTimeoutMs: 2000 }
const ELECT_M1 = [started(...ALL), wait(100), on(1, 'timeout'), leads(1), caughtUp(...ALL)]
const FIRST_WRITE = [...ELECT_M1, put('A', 'x', '1'), answered('A'), caughtUp(...ALL)]
const TWO_WRITES = [...FIRST_WRITE, put('B', 'y', '1'), answered('B'), caughtUp(...ALL)]

const code = (file: string, name: string): Reference => ({ kind: 'code', file: `packages/${file}.ts`, name })
const test = (file: string, name: string): Reference => ({ kind: 'test', file: `packages/${file}.test.ts`, name })

const splitVote: Scenario = {
  label: 'Split vote',
  title: 'An election with a split vote',
  core: PAPER,
  references: [
    code('raft/src/core/election', 'handleRequestVote'),
    code('raft/src/core/election', 'resetElectionTimer'),
    test('raft/src/core/paper-elections', 'differ from member to member'),
  ],
  stages: [
    {
      text: 'Five members keep one log, and m1 is their leader in term 1. The ring around each follower is its election timer. Every heartbeat from the leader resets it.',
      script: ELECT_M1,
    },
    { text: 'm1 crashes. Its heartbeats stop, and the timers run down.', script: [on(1, 'crash'), wait(120)] },
    {
      text: 'We make m2 and m5 time out together. Both ask for votes in term 2, but a member votes only once per term. Each ends up with two votes, and a majority is three.',
      script: [on(2, 'timeout'), on(5, 'timeout'), wait(60)],
    },
    {
      text: 'Term 2 has no leader, so the timers run again. Each timeout is drawn at random, so one member usually starts the next term well ahead of the others, and wins.',
      script: [newLeader],
    },
    {
      text: 'The new leader replicates the first entries of its term, and the others follow it. The split vote cost time, but no term had two leaders.',
      script: [caughtUp(2, 3, 4, 5)],
    },
  ],
}

const partitionedLeader: Scenario = {
  label: 'Partition',
  title: 'A partitioned leader',
  core: { checkQuorum: false },
  references: [
    code('raft/src/core/leader', 'advanceCommit'),
    code('raft/src/core/read-index', 'readOnLeader'),
    test('raft/src/core/paper-replication', 'truncates a conflicting entry'),
  ],
  stages: [
    {
      text: 'm1 leads, and every member has x = 1 and y = 1. What can a leader still do when it is cut off from the majority and does not know it?',
      broken: {
        'no-majority':
          'This leader commits an entry as soon as its own disk has it. The checker has already noticed, although nothing is lost yet. A partition will change that.',
      },
      script: TWO_WRITES,
    },
    {
      text: 'A partition cuts off m1, m2 and client A, which puts x = 2. The entry reaches two of five disks, so m1 cannot commit it, and A keeps waiting.',
      broken: {
        'no-majority':
          'A partition cuts off m1, m2 and client A, which puts x = 2. m1 commits the entry alone and tells A that it succeeded.',
      },
      script: [partition('12A'), put('A', 'x', '2'), wait(70)],
    },
    {
      text: 'The other three hear no heartbeats and elect a leader. Two members now act as leader, in different terms, but only one has a majority.',
      script: [newLeader, caughtUp(3, 4, 5)],
    },
    {
      text: 'Client B finds the new leader, puts y = 2 and reads x = 1. That is correct: the put of x = 2 has not returned.',
      broken: { 'no-majority': 'Client B finds the new leader, puts y = 2 and reads x = 1. The acknowledged put of x = 2 is lost.' },
      script: [put('B', 'y', '2'), answered('B'), get('B', 'x'), answered('B')],
    },
    {
      text: 'Client A asks for y. m1 still has the old value, but may answer only after a majority confirms that it still leads. The read waits.',
      broken: {
        'stale-read':
          'Client A asks for y. m1 answers without confirming that it still leads, and returns a value that B has already overwritten.',
      },
      script: [get('A', 'y'), (cluster, waitedMs) => waitedMs >= 400 || cluster.clients.calls.at(-1)?.outcome === 'ok'],
    },
    {
      text: 'The network heals. m1 sees the higher term and steps down, and its uncommitted entry is replaced. Client A retries at the new leader and succeeds.',
      broken: {
        'no-majority':
          'The network heals, and m1 sees the higher term. No member of the majority has the entry that m1 committed. Client A notices that the cluster has lost a write that it saw, and fails with CLUSTER_MISMATCH.',
      },
      script: [partition(), answered('A'), (cluster) => cluster.leader?.term === cluster.core(1)?.term, wait(100)],
    },
  ],
}

/** A condition that holds once the leader's `nextIndex` for m1 is one more than m1's `lastIndex` or `commitIndex`, as `index` selects. */
const backedUpTo =
  (index: 'lastIndex' | 'commitIndex'): Condition =>
  (cluster) =>
    cluster.leader?.peers().some(({ id, nextIndex }) => id === 1 && nextIndex - 1 === cluster.core(1)?.[index]) === true

const logBackup: Scenario = {
  label: 'Log backup',
  title: 'Fast log backup',
  core: SLOW_TIMERS,
  references: [
    code('raft/src/core/follower', 'handleAppend'),
    code('raft/src/core/replication', 'handleAppendResponse'),
    test('raft/src/core/paper-replication', 'as many round trips as it has terms'),
  ],
  stages: [
    {
      text: 'All five logs agree. We will make one of them diverge, and count the round trips that a leader needs to find where.',
      script: TWO_WRITES,
    },
    {
      text: 'm1 is cut off with client A, and accepts four writes that it can never commit.',
      script: [partition('1A'), ...['2', '3', '4', '5'].flatMap((value) => [put('A', 'x', value), wait(15)]), partition('1', 'A')],
    },
    {
      text: 'The others move on: m2 leads term 2 and commits three writes, then m3 wins term 3. A new leader assumes that every log matches its own, and backs up when a follower disagrees.',
      script: [
        on(2, 'timeout'),
        ...['2', '3', '4'].map((value) => put('B', 'y', value)),
        answered('B'),
        caughtUp(2, 3, 4, 5),
        on(3, 'timeout'),
        leads(3),
        caughtUp(2, 3, 4, 5),
      ],
    },
    {
      text: 'm1 is reconnected. It rejects the first append and replies with where its log ends, so m3 backs up to there.',
      script: [partition('A'), backedUpTo('lastIndex')],
    },
    {
      text: 'That entry does not match either. m1 replies with the term of its conflicting entries, and m3 skips all four at once.',
      script: [backedUpTo('commitIndex')],
    },
    {
      text: "Now the logs match. m1 discards its four entries and takes the leader's. Backing up cost one round trip for the whole term, instead of one for each entry.",
      script: [caughtUp(...ALL)],
    },
  ],
}

const twoFollowersAheadOfM4: Condition = (cluster) =>
  cluster.leader?.peers().filter(({ matchIndex }) => matchIndex > (cluster.core(4)?.lastIndex ?? 0)).length === 2

const figure8: Scenario = {
  label: 'Figure 8',
  title: 'Figure 8: a majority is not enough',
  core: { ...SLOW_TIMERS, maxEntriesPerMessage: 1 },
  references: [code('raft/src/core/leader', 'advanceCommit'), test('raft/src/core/paper-replication', 'not committed by counting')],
  stages: [
    {
      text: 'Is an entry safe once a majority has stored it? Figure 8 of the Raft paper shows that it may not be. Watch the next free index of the logs.',
      script: FIRST_WRITE,
    },
    {
      text: 'm1 adds x = 2 to its log in term 1, replicates it only to m2, and crashes.',
      script: [partition('12A'), put('A', 'x', '2'), wait(50), on(1, 'crash'), partition('A')],
    },
    {
      text: 'm5 wins term 2 with the votes of m3 and m4. It writes a different entry at that index, and crashes before any other member receives it.',
      script: [on(5, 'timeout'), leads(5), partition('5', 'A'), wait(25), on(5, 'crash')],
    },
    {
      text: 'm1 restarts, wins term 3 and copies its old entry to m3. A majority now has x = 2, yet m1 does not commit it: a leader counts replicas only for entries of its own term.',
      broken: {
        'old-term':
          'm1 restarts, wins term 3 and copies its old entry to m3. It counts three replicas, commits the entry although it is from term 1, and applies x = 2.',
      },
      script: [
        partition('4', 'A'),
        on(1, 'restart'),
        started(1),
        wait(50),
        on(1, 'timeout'),
        wait(50),
        on(1, 'timeout'),
        leads(1),
        twoFollowersAheadOfM4,
      ],
    },
    {
      text: 'm1 crashes again and m5 restarts. Its log ends in term 2, later than those of m3 and m4, so they elect it in term 4.',
      script: [
        partition('1', 'A'),
        on(1, 'crash'),
        on(5, 'restart'),
        started(5),
        wait(50),
        on(5, 'timeout'),
        wait(50),
        on(5, 'timeout'),
        leads(5),
      ],
    },
    {
      text: 'm5 overwrites the entry on every running member. That is safe, because x = 2 was never committed. Had m1 first replicated an entry of term 3 to a majority, m5 could not have won.',
      broken: {
        'old-term': 'm5 overwrites the entry on every running member. The write x = 2, which m1 had committed and applied, is lost.',
      },
      script: [caughtUp(3, 4, 5), wait(40)],
    },
  ],
}

const snapshot: Scenario = {
  label: 'Snapshot',
  title: 'A lagging follower needs a snapshot',
  core: {},
  references: [
    code('raft/src/core/snapshot-sending', 'beginSnapshot'),
    code('raft/src/core/snapshot-receiving', 'handleSnapshotReceived'),
    test('raft/src/core/paper-snapshots', 'discards the whole log'),
  ],
  stages: [
    {
      text: 'A log cannot grow forever, so each member replaces old entries with a snapshot of its state. What happens to a follower that still needs those entries?',
      script: FIRST_WRITE,
    },
    {
      text: 'm5 crashes. The other four are a majority, and commit three writes without it.',
      script: [on(5, 'crash'), ...['x', 'y', 'z'].flatMap((key) => [put('A', key, '2'), answered('A')]), caughtUp(1, 2, 3, 4)],
    },
    {
      text: 'Each running member saves a snapshot and drops the entries that it covers. One more write follows.',
      script: [
        ...[1, 2, 3, 4].map((id) => on(id, 'snapshot')),
        ({ cores }) => cores.every(({ firstIndex }) => firstIndex > 1),
        put('A', 'z', '3'),
        answered('A'),
      ],
    },
    {
      text: 'm5 restarts and needs entries that the leader no longer has. The leader sends its snapshot instead, chunk by chunk.',
      script: [on(5, 'restart'), (cluster) => (cluster.core(5)?.snapshotMeta ?? null) !== null],
    },
    {
      text: 'The snapshot replaces the log and keys of m5. Ordinary replication brings the one entry after it.',
      script: [caughtUp(...ALL)],
    },
  ],
}

const retry: Scenario = {
  label: 'Retry',
  title: 'A retried append is applied once',
  core: {},
  references: [code('machine/src/machine/sessions', 'check'), test('machine/src/machine/kv-state-machine.slow', 'exactly once')],
  stages: [
    {
      text: 'x is "1". A client that gets no response cannot know whether its write happened, so it must send it again. For an append, that looks dangerous.',
      script: FIRST_WRITE,
    },
    {
      text: 'Client A appends "2" to x. m1 commits and applies the entry, then crashes before its response reaches A.',
      script: [append('A', 'x', '2'), (cluster) => cluster.core(1)?.appliedIndex !== cluster.core(2)?.appliedIndex, on(1, 'crash')],
    },
    {
      text: 'The others elect a leader, and A sends the append again with the same session and sequence number. The log now holds it twice.',
      script: [newLeader, answered('A'), caughtUp(2, 3, 4, 5)],
    },
    {
      text: 'A reads "12". Every member keeps a table of sessions and results as part of its state, so each recognized the second copy and returned the first result.',
      broken: {
        'no-dedup':
          'A reads "122": every member executed both copies. The logs agree perfectly, so only the history of calls reveals the doubled write.',
      },
      script: [get('A', 'x'), answered('A')],
    },
  ],
}

const free: Scenario = {
  label: 'Free play',
  title: 'Free play',
  core: {},
  references: [code('raft/src/core/core', 'RaftCore')],
  stages: [
    {
      text: 'Five members have just started on empty disks. Press Play to watch them elect a leader. Then write a key, and try to make the cluster lose it: crash members, cut the network, corrupt a disk.',
      script: [started(...ALL), wait(150)],
    },
  ],
}

export const SCENARIOS: Readonly<Record<ScenarioName, Scenario>> = {
  'split-vote': splitVote,
  partition: partitionedLeader,
  'log-backup': logBackup,
  'figure-8': figure8,
  snapshot,
  retry,
  free,
}
