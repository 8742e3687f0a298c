// @ts-check
/** Bugs in the reservations of busy keys. */

const TABLE = 'machine/machine/reservations'
const ROUND = 'kv/api/updates/update-round'
const OF_MEMBER = ['packages/machine/src/machine/reservations.test.ts']
const OF_CLUSTER = ['packages/service/src/competing-updates.slow.test.ts']

/** @type {readonly import('../catalogue.mjs').Mutant[]} */
export const reservations = [
  {
    key: 'RV1',
    title: 'a holder waits for its own reservation',
    patches: [[TABLE, 'position < 0 ? queue : queue.slice(0, position)', 'queue']],
    tests: OF_CLUSTER,
  },
  {
    key: 'RV2',
    title: 'a reservation outlasts the win of its holder',
    patches: [[TABLE, 'this.#won(session, command.txn)', 'return']],
    tests: OF_MEMBER,
  },
  {
    key: 'RV3',
    title: 'the reservation of a dead holder never ends',
    patches: [
      [TABLE, 'reservation.untilMs <= nowMs', 'false'],
      [TABLE, 'reservation.restUntilMs <= nowMs', 'false'],
      [TABLE, 'MAX_RESERVATION_MS), () => runOut(reservation))', 'MAX_RESERVATION_MS), () => undefined)'],
    ],
    swarm: ['updates'],
  },
  {
    key: 'RV4',
    title: 'a reservation lasts as long as its holder asks',
    patches: [[TABLE, 'timeMs + MAX_RESERVATION_MS', 'Infinity']],
    tests: OF_MEMBER,
  },
  {
    key: 'RV5',
    title: 'a user who may only read a key reserves it',
    patches: [[TABLE, 'this.#ports.mayWrite(user, key)', 'true']],
    tests: OF_MEMBER,
  },
  {
    key: 'RV6',
    title: 'the table of reservations has no limit in bytes',
    patches: [[TABLE, 'this.#bytes += bytes', '']],
    tests: OF_MEMBER,
  },
  {
    key: 'RV7',
    title: 'a reservation holds the updates of other keys',
    patches: [[TABLE, 'wanted.has(key)', 'true']],
    tests: OF_CLUSTER,
  },
  {
    key: 'RV8',
    title: 'a store does not learn that its read is held, so writes of other keys wait too',
    patches: [[ROUND, "ifReserved: 'refuse'", "ifReserved: 'wait'"]],
    tests: OF_CLUSTER,
  },
  {
    key: 'RV9',
    title: 'a held read takes the slot of other reads',
    patches: [['kv/api/calls/call-queue', "ifReserved === 'wait' ? this.#yielding : this.#reads", 'this.#reads']],
    tests: OF_CLUSTER,
  },
  {
    key: 'RV10',
    title: 'an update reserves its key at its first loss',
    patches: [[ROUND, 'attemptMs === 0 || ', '']],
    tests: OF_CLUSTER,
  },
  {
    key: 'RV11',
    title: 'a client leaves a member that holds its read',
    patches: [['client/cluster-backend', 'mayBeHeldMs(request)', '0']],
    tests: OF_CLUSTER,
  },
  {
    key: 'RV13',
    title: 'an update waits for a reservation until its deadline',
    patches: [[ROUND, 'patienceMs >= MAX_RESERVATION_MS', 'true']],
    tests: OF_CLUSTER,
  },
  {
    key: 'RV14',
    title: 'an update that cannot win reserves its key again at once',
    patches: [[TABLE, 'untilMs + (untilMs - startMs)', 'untilMs']],
    tests: OF_MEMBER,
  },
]
