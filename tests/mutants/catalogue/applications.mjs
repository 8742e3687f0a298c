// @ts-check
/** Bugs in the member lifecycle, the conversion of old data, key expiry and `replicate()`. */

const WATCHES = ['packages/raft/src/member/watches.test.ts']
const CONVERSION = ['packages/host/src/legacy/conversion.long.test.ts']
const EXPIRY = ['packages/machine/src/machine/key-expiry.test.ts']

/** @type {readonly import('../catalogue.mjs').Mutant[]} */
export const applications = [
  {
    key: 'U1',
    title: 'a member keeps serving from a removed directory',
    patches: [['raft/member/watches', 'if (isThere)', 'if (true)']],
    tests: WATCHES,
  },
  {
    key: 'U2',
    title: 'a member stops for a removal that is not committed',
    patches: [['raft/member/watches', 'replica.status().commitIndex >= index', 'true']],
    tests: WATCHES,
  },
  {
    key: 'U3',
    title: 'an older LMDB file replaces the state of the engine',
    patches: [['host/legacy/conversion', 'reader.appliedIndex > (await engineIndex(files))', 'true']],
    tests: CONVERSION,
  },
  {
    key: 'U4',
    title: 'a repeated repair deletes the files that it has set aside',
    patches: [['host/storage/tables-directory', 'hasData && hasEarlierCopy', 'hasData']],
    tests: CONVERSION,
  },
  {
    key: 'U5',
    title: 'a restart gives an expiring key the grace period of a lease',
    patches: [['machine/mvcc/leases', "hasRule(version, 'keyExpiry') && isKeyLease(lease.id)", 'false']],
    tests: EXPIRY,
  },
  {
    key: 'U6',
    title: 'a write revives an expired key',
    patches: [['machine/mvcc/lease-writes', '[...named, ...ofKeys]', 'named']],
    tests: EXPIRY,
  },
  {
    key: 'U7',
    title: 'a read returns an expired key',
    patches: [['machine/machine/store-reads', 'this.#hasExpired(record.lease, timeMs, time)', 'false']],
    tests: ['packages/service/src/store/time-gate.slow.test.ts'],
  },
  {
    key: 'U8',
    title: 'changes are applied to another state than they were computed on',
    patches: [['replicate/command-machine', 'base !== data.version || data.mode', 'data.mode']],
    tests: ['packages/replicate/src/command-machine.test.ts'],
  },
  {
    key: 'U9',
    title: 'the changes of a command stay visible before they are committed',
    patches: [['replicate/state/transaction', 'draft.rollBack(savepoint);', '']],
    tests: ['packages/replicate/src/state/transaction.slow.test.ts'],
  },
]
