// @ts-check
/** Bugs in job queues and schedules. */

const swarm = ['jobs']
const SCENARIOS = ['packages/balsa/src/jobs/scenarios.test.ts']
const COST = ['packages/balsa/src/jobs/cost.test.ts']

/** @type {readonly import('../catalogue.mjs').Mutant[]} */
export const jobs = [
  {
    key: 'J1',
    title: "a commit that adds to its own group drops the group's token",
    patches: [['kv/libraries/jobs/run', '...this.#release(job, mode)]', "...this.#release(job, 'close')]"]],
    swarm,
  },
  {
    key: 'J2',
    title: 'a fenced commit writes anyway',
    patches: [['kv/libraries/jobs/run', '{ compare, failure, success: [', '{ compare, failure: writes, success: [']],
    swarm,
  },
  {
    key: 'J3',
    title: "a group is ordered by its jobs' ids instead of their commits",
    patches: [['kv/libraries/jobs/heads', 'a[0] - b[0] || ', '']],
    swarm,
  },
  {
    key: 'J4',
    title: 'a worker runs a group although another token is the valid one',
    patches: [['kv/libraries/jobs/heads', 'if (valid !== name)', 'if (false)']],
    swarm,
  },
  {
    key: 'J5',
    title: 'an instance enqueues a tick although another has done so',
    patches: [['kv/libraries/jobs/schedule', "[layout.unchanged('schedule', input.stateRevision)]", '[]']],
    swarm,
  },
  {
    key: 'J6',
    title: 'the fastest clock fires a tick',
    patches: [['kv/libraries/jobs/ticks', '[count >> 1]', '[0]']],
    swarm,
  },
  {
    key: 'J7',
    title: 'a claim relies on an outdated count of running jobs',
    patches: [['kv/libraries/jobs/worker', 'when([isCounted], ', 'when([], ']],
    swarm,
  },
  {
    key: 'J8',
    title: 'a worker forgets a claim whose outcome was unknown',
    patches: [['kv/libraries/jobs/worker', 'this.#recover(view, true)', 'this.#recover(view, false)']],
    swarm,
  },
  {
    key: 'J9',
    title: 'a handler is not told that its worker has lost its lease',
    patches: [['kv/libraries/jobs/presence', 'this.#options.onLost?.(reason, hasStalled)', '']],
    tests: SCENARIOS,
  },
  {
    key: 'J10',
    title: 'a job that one more crash would end runs beside others',
    patches: [['kv/libraries/jobs/picker', 'crashes === maxCrashes - 1', 'false']],
    tests: SCENARIOS,
  },
  {
    key: 'J11',
    title: 'a worker scans a group for each of its jobs',
    patches: [['kv/libraries/jobs/run', 'if (job.isLast)', 'if (true)']],
    tests: COST,
  },
  {
    key: 'J12',
    title: 'a worker that lost its lease during a recovery runs jobs without a claim',
    patches: [['kv/libraries/jobs/worker', 'if (signal.aborted)', 'if (false)']],
    tests: SCENARIOS,
  },
]
