// @ts-check
/** Bugs in the order of one client's writes, in key expiry, and in the cost of long reads. */
/** @type {import('../catalogue.mjs').Mutant[]} */
export const storeRules = [
  {
    key: 'O1',
    title: 'a write is applied before the one that precedes it in its session',
    patches: [['machine/machine/sessions', 'stamp.isOrdered === true && !isNext', 'false']],
    swarm: ['store', 'default'],
  },
  {
    key: 'O2',
    title: 'writes return from an expired session in the order of their refusals',
    patches: [['kv/api/calls/write-stream', 'this.#needsSorting = true;', '']],
    tests: ['packages/kv/src/api/calls/write-stream.slow.test.ts'],
  },
  {
    key: 'WB1',
    title: 'a batch takes writes beyond its limits',
    patches: [['kv/api/calls/batch', 'this.#writes.length < MAX_BATCH_WRITES &&', '']],
    tests: ['packages/service/src/write-batches.slow.test.ts'],
  },
  {
    key: 'WB2',
    title: 'a write that gives up reports no effect, although the rest of its batch is in flight',
    patches: [['kv/api/calls/batch', 'return this.mayTakeEffect;', 'return this.isInDoubt;']],
    swarm: ['store'],
  },
  {
    key: 'WB3',
    title: 'the writes of a batch are authorized as the members themselves',
    patches: [['machine/machine/command-executor', '{ ...write, user }', "{ ...write, user: '' }"]],
    tests: ['packages/machine/src/machine/write-batch.test.ts'],
  },
  {
    key: 'O4',
    title: 'a range shows expired keys that wait for their deletion',
    patches: [['machine/mvcc/walks', 'entries.length > 1 && !this.#expiry.hasBacklog', 'true']],
    swarm: ['store', 'default'],
  },
  {
    key: 'O5',
    title: 'a transaction that writes sees expired keys',
    patches: [['machine/mvcc/execute-txn', 'Expiry.inCommand(reader.tables, cluster, context.timeMs)', 'null']],
    swarm: ['store', 'default'],
  },
  {
    key: 'O5b',
    title: 'a read at an earlier revision takes a replaced lease for an expired one',
    patches: [['machine/mvcc/expiry', 'deletion?.superseded === undefined', 'true']],
    swarm: ['store', 'default'],
  },
  {
    key: 'O5c',
    title: 'a key that was deleted in time vanishes from earlier revisions at its deadline',
    patches: [['machine/mvcc/writer', '? EventFlag.unexpired : 0', '? 0 : 0']],
    swarm: ['store', 'default'],
  },
  {
    key: 'O6',
    title: 'a read treats the last log entry’s timestamp as the current time',
    patches: [['service/store/time-gate', 'return read(time).catch(', 'return read().catch(']],
    tests: ['packages/service/src/store/time-gate.slow.test.ts'],
  },
  {
    key: 'O6b',
    title: "a read hides keys by its member's clock, without the log",
    patches: [['service/store/time-gate', 'this.#isBehind, onUndecided: abandonRead', 'this.#isBehind, onUndecided: () => undefined']],
    swarm: ['store', 'default'],
  },
  {
    key: 'O6c',
    title: 'an expiring key outlives its TTL by half',
    patches: [
      [
        'machine/mvcc/lease-writes',
        'this.#set(this.#freeKeyLease(), ttlMs, timeMs + ttlMs,',
        'this.#set(this.#freeKeyLease(), ttlMs, timeMs + 1.5 * ttlMs,',
      ],
    ],
    swarm: ['store', 'default'],
  },
  {
    key: 'O7',
    title: 'a step of a long read ends by keys and bytes only',
    patches: [['machine/scheduling/step-timer', 'const STEP_MS = 2;', 'const STEP_MS = Infinity;']],
    tests: ['packages/engine/src/cold-disk.test.ts'],
  },
  {
    key: 'O8',
    title: 'a read at an earlier revision lists every key that was ever deleted',
    patches: [['machine/mvcc/deleted-keys', 'this.#search !== null && !this.#isComplete', 'false']],
    tests: ['packages/machine/src/mvcc/deleted-keys.slow.test.ts'],
  },
  {
    key: 'O9',
    title: 'a call of replicate runs before the one that its member made earlier',
    patches: [['replicate/executor', 'isNew && lastQueued', 'false && lastQueued']],
    swarm: ['deploy'],
    tests: ['packages/replicate/src/order.test.ts'],
  },
  {
    key: 'Q1',
    title: 'an update that saw a predicted value is written although the key has another',
    patches: [['kv/api/updates/update-attempt', '{ key, value: seen.predicted }', "{ key, is: '>', modRevision: 0 }"]],
    swarm: ['store'],
  },
  {
    key: 'Q2',
    title: 'an overloaded line refuses nobody, so each turn goes to a call without time',
    patches: [['raft/replica/calls/line', 'turnMs === 0 ||', 'true ||']],
    tests: ['packages/service/src/overload.long.test.ts'],
  },
  {
    key: 'Q4',
    title: 'a read does not wait for the earlier writes of its store',
    patches: [['kv/api/order/call-order', 'ticket.footprint.reads) ?? this.#changingReads(ticket)', 'ticket.footprint.reads)']],
    swarm: ['store'],
  },
  {
    key: 'Q5',
    title: 'a write overtakes an earlier update of its key',
    patches: [['kv/api/order/call-order', ' ?? this.#updateBefore(ticket)', '']],
    swarm: ['store'],
  },
  {
    key: 'Q6',
    title: 'an update passes one that has failed, if another client has written the same value',
    patches: [['machine/model/dependencies', "result?.type === 'txn' && result.succeeded", 'true']],
    tests: ['packages/kv/src/api/order/call-order.slow.test.ts'],
  },
  {
    key: 'Q7',
    title: 'a write that was sent early passes an earlier one that the cluster has skipped',
    patches: [['machine/machine/sessions', '!hasRun(this.#sessions.get(session)?.results.get(follows))', 'false']],
    tests: ['packages/kv/src/api/order/call-order.slow.test.ts'],
  },
  {
    key: 'Q3',
    title: 'the first write after a freeze is sent in a session that may have expired',
    patches: [['kv/api/calls/session-keeper', 'this.now() - session.renewedMs <= DOUBTFUL_AFTER * session.ttlMs', 'true']],
    tests: ['packages/service/src/frozen-client.test.ts'],
  },
]
