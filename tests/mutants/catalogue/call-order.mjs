// @ts-check
/** Bugs in the order of a store's calls. */

const ORDER = 'kv/api/order/call-order'
const CALL_ORDER = ['packages/kv/src/api/order/call-order.slow.test.ts']
const STUCK = ['packages/kv/src/api/order/stuck-writes.slow.test.ts']

/** @type {readonly import('../catalogue.mjs').Mutant[]} */
export const callOrder = [
  {
    key: 'OR1',
    title: 'a write overtakes a held write of another key',
    patches: [[ORDER, 'this.unsent.queuedBefore(ticket) ?? watch ?? ', 'watch ?? ']],
    tests: CALL_ORDER,
  },
  {
    key: 'OR2',
    title: 'a write overtakes a write of its key that was set aside',
    patches: [[ORDER, ' ?? watch ?? this.unsent.asideBefore(ticket)', ' ?? watch']],
    tests: STUCK,
  },
  {
    key: 'OR3',
    title: 'an update overtakes a transaction that compares its key',
    patches: [[ORDER, ' ?? this.writes.comparing(ticket, writes)', '']],
    tests: CALL_ORDER,
  },
  {
    key: 'OR4',
    title: 'a read does not wait for the revocation of a lease',
    patches: [[ORDER, ' ?? this.writes.revoking(ticket, reads)', '']],
    tests: CALL_ORDER,
  },
  {
    key: 'OR5',
    title: 'a lock is released before an earlier update with its fence',
    patches: [[ORDER, 'return updates.fencedBy(write, writes) ?? ', 'return ']],
    tests: CALL_ORDER,
  },
  {
    key: 'OR6',
    title: 'a write that is sent early does not depend on the update before it',
    patches: [[ORDER, 'const update = this.#updateBefore(write)?.link ?? null', 'const update = null']],
    tests: CALL_ORDER,
  },
  {
    key: 'OR7',
    title: 'a write that is sent early does not depend on the write before it',
    patches: [[ORDER, '{ update, write: previous }', '{ update, write: null }']],
    tests: CALL_ORDER,
  },
  {
    key: 'OR8',
    title: 'a write overtakes a watch that has not started',
    patches: [[ORDER, 'const watch = itemBefore(this.#watches, ticket)', 'const watch = undefined']],
    tests: ['packages/kv/src/store/watch-start.test.ts'],
  },
  {
    key: 'OR9',
    title: 'strictOrder lets writes pass a stuck one',
    patches: [['kv/api/calls/call-queue', 'options.strictOrder === true', 'false']],
    tests: STUCK,
  },
  {
    key: 'OR10',
    title: 'an outage makes a write stuck',
    patches: [['kv/api/updates/update-round', 'if (this.#hasResponse)', 'if (true)']],
    tests: STUCK,
  },
  {
    key: 'OR11',
    title: 'a held revocation overlooks the keys that earlier writes attach to its lease',
    patches: [['kv/api/order/held-revocations', '...attaching.flatMap(({ footprint }) => footprint.writes)', '']],
    tests: STUCK,
  },
  {
    key: 'OR12',
    title: "a write that is sent early overtakes a second update, on a key that the round's update lacks",
    patches: [[ORDER, ' ?? this.updates.changing(write, [...reads, ...writes])', '']],
    tests: CALL_ORDER,
  },
]
