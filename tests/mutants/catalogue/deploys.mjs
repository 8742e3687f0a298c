// @ts-check
/** Bugs in the state that a member serves after a restart, and in how `replicate()` handles deploys and bad commands. */

const FIELD_RULES = ['packages/replicate/src/field-rules.slow.test.ts']
const RECOVERY = ['packages/raft/src/replica/apply/recovery.test.ts']

/** @type {readonly import('../catalogue.mjs').Mutant[]} */
export const deploys = [
  {
    key: 'Y1',
    title: 'a member trusts its applied index after a power loss',
    patches: [['raft/replica/apply/applied-record', 'isExact: isLatest && (flags & FLAG.exact) !== 0', 'isExact: true']],
    swarm: ['deploy'],
  },
  {
    key: 'Y2',
    title: 'a member shows its state although its log has lost an entry that it applied',
    patches: [['raft/replica/apply/recovery', '{ ...plan, shownIndex: Infinity }', '{ ...plan, shownIndex: 0 }']],
    tests: RECOVERY,
  },
  {
    key: 'Y3',
    title: 'a subscription gets a previous value from before the restart',
    patches: [['replicate/subscriptions', 'isHidden ? subscription.last : previous', 'previous']],
    swarm: ['deploy'],
  },
  {
    key: 'Y4',
    title: 'a member that lacks a migration runs commands',
    patches: [['replicate/migrator', '!program.migrations.has(name))', 'false)']],
    swarm: ['deploy'],
  },
  {
    key: 'Y5',
    title: 'old code runs the calls of new code',
    patches: [
      ['replicate/routing', '!migrations.every((name) => own.has(name))', 'false'],
      ['replicate/routing', 'version === this.programId[0]', 'true'],
    ],
    swarm: ['deploy'],
  },
  {
    key: 'Y6',
    title: 'a call that hung its runner is run by the next one without a limit',
    patches: [['replicate/suspects', 'if (connections > 0)', 'if (false)']],
    swarm: ['deploy'],
  },
  {
    key: 'Y7',
    title: 'a backup forgets the migrations that the state requires, and the fields that it has had',
    patches: [['replicate/command-machine', '...(schema && { schema }),', '']],
    swarm: ['deploy'],
  },
  {
    key: 'Y8',
    title: 'a key that a command deleted comes back from initial',
    patches: [['replicate/new-fields', 'this.#known.has(id) && !this.#before.has(id)', 'false']],
    swarm: ['deploy'],
  },
  {
    key: 'Y9',
    title: 'a command computes with a withheld field',
    patches: [['replicate/field-guard', '!dependsOn(used, ran, machine, call, draft)', 'true']],
    tests: FIELD_RULES,
  },
  {
    key: 'Y10',
    title: 'a snapshot and a backup lack the pending timers',
    patches: [['replicate/command-machine', 'timers: this.timers.stored', 'timers: new Map()']],
    swarm: ['deploy'],
  },
  {
    key: 'Y11',
    title: 'a batch of timers includes those that are due soon',
    patches: [['replicate/timers/timer-run', 'dueBy(nowMs, ', 'dueBy(nowMs + 1000, ']],
    swarm: ['deploy'],
  },
  {
    key: 'Y12',
    title: 'a request id is not looked up among the earlier calls of its batch',
    patches: [['replicate/batch', 'this.#requests?.get(id) ?? ', '']],
    swarm: ['deploy'],
  },
  {
    key: 'Y13',
    title: 'a snapshot and a backup lack the request ids',
    patches: [['replicate/command-machine', 'requests: this.requests.stored', 'requests: undefined']],
    swarm: ['deploy'],
  },
  {
    key: 'Y14',
    title: 'a timer that has run stays pending',
    patches: [['replicate/timers/timer-run', '[[queued.key, null], ...(changes.timers ?? [])]', '[...(changes.timers ?? [])]']],
    swarm: ['deploy'],
  },
]
