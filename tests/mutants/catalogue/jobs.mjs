// @ts-check
/** Bugs in job queues and schedules. */

const swarm = ['jobs']
const SCENARIOS = ['packages/node/src/jobs/scenarios.slow.test.ts']
const SCHEDULES = ['packages/node/src/jobs/schedules.slow.test.ts']
const FEATURES = ['packages/node/src/jobs/features.slow.test.ts']
const COST = ['packages/node/src/jobs/cost.long.test.ts']

/** @type {readonly import('../catalogue.mjs').Mutant[]} */
export const jobs = [
  {
    key: 'J1',
    title: "a commit that adds to its own group drops the group's token",
    patches: [['kv/libraries/jobs/run', "held, job, 'requeue')", "held, job, 'close')"]],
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
    title: 'every instance enqueues a tick at once, although another has done so',
    patches: [
      ['kv/libraries/jobs/schedule', "layout.unchanged('schedule', stateRevision), ", ''],
      ['kv/libraries/jobs/tick-round', 'BACKUP_MS = 250', 'BACKUP_MS = 0'],
    ],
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
    patches: [['kv/libraries/jobs/handover', "group !== '' && job.isLast)", "group !== '')"]],
    tests: COST,
  },
  {
    key: 'J13',
    title: 'jobs with one coalesce key have no common line',
    patches: [['kv/libraries/jobs/layout', 'coalesce === undefined ? null :', 'true ? null :']],
    swarm,
  },
  {
    key: 'J14',
    title: 'a commit ignores its conditions',
    patches: [['kv/libraries/jobs/run', '[...isHeld, ...conditions]', 'isHeld']],
    swarm,
  },
  {
    key: 'J15',
    title: 'a worker reports a completion that it has not recorded',
    patches: [['kv/libraries/jobs/run', '(await this.#finish(job)))', '(await this.#finish(job), true))']],
    swarm,
  },
  {
    key: 'J16',
    title: 'every job that has crashed once runs alone',
    patches: [['kv/libraries/jobs/picker', 'crashes === maxCrashes - 1', 'maxCrashes < Infinity']],
    swarm,
  },
  {
    key: 'J17',
    title: 'dead instances hold a schedule back until their leases end',
    patches: [['kv/libraries/jobs/ticks', 'confirmedMs !== null &&', 'false &&']],
    swarm,
  },
  {
    key: 'J18',
    title: 'an instance trusts its own clock when the others are silent',
    patches: [['kv/libraries/jobs/schedule', '+ CONFIRMED_MS', '+ Infinity']],
    swarm,
  },
  {
    key: 'J19',
    title: 'cancel leaves the once key',
    patches: [['kv/libraries/jobs/manage', 'kept.includes(path)', 'true']],
    swarm,
  },
  {
    key: 'J20',
    title: 'an outage counts as a crash',
    patches: [['kv/libraries/jobs/worker', "hasStalled ? 'stalled' : 'outage'", "'stalled'"]],
    tests: SCENARIOS,
  },
  {
    key: 'J21',
    title: "the first worker back from an outage counts the others' jobs as crashed",
    patches: [['kv/libraries/jobs/worker', 'if (!hasStalled)', 'if (false)']],
    tests: SCENARIOS,
  },
  {
    key: 'J22',
    title: 'instances do not contradict a fast clock',
    patches: [['kv/libraries/jobs/ticks', 'votes || objects', 'votes']],
    tests: SCHEDULES,
  },
  {
    key: 'J23',
    title: 'all additions share one lane',
    patches: [['kv/libraries/jobs/additions', '`${layout.id}add`', "'add'"]],
    tests: COST,
  },
  {
    key: 'J24',
    title: 'a once key expires while its job waits',
    patches: [['kv/libraries/jobs/layout', "[guardPath(once), holderPath('once', once)]", "[holderPath('once', once)]"]],
    tests: FEATURES,
  },
  {
    key: 'J25',
    title: 'cancel wakes a group only after it has deleted the job',
    patches: [['kv/libraries/jobs/manage', 'if (!waitsFor(held, found.id))', 'if (true)']],
    swarm,
  },
  {
    key: 'J26',
    title: 'a worker learns of a cancellation only from a write after the deletion',
    patches: [
      ['kv/libraries/jobs/manage', 'moves.set(`worker/${worker}`, notify(layout, worker, found.id))', 'void 0'],
      ['kv/libraries/jobs/job-check', 'id === null || run.isInterrupted', 'true'],
    ],
    swarm,
  },
  {
    key: 'J27',
    title: 'cancel deletes a job whose token has just been postponed',
    patches: [['kv/libraries/jobs/manage', 'HORIZON_MS = 250', 'HORIZON_MS = Infinity']],
    tests: ['packages/node/src/jobs/cancel.slow.test.ts'],
  },
]
