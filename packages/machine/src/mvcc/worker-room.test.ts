import { SeededRandom } from '@balsa/raft'
import { describe, expect, it } from 'vitest'
import { keyFromString } from '../backend/byte-string.js'
import { epoch, machineAfter } from '../machine/driven-machine.test-support.js'
import type { Command } from '../model/command.js'
import { addsData, mayJoinBatch } from '../model/command-traits.js'
import type { PutOperation, TxnOperation } from '../model/txn.js'
import { drawWorkerLease, MAX_TOKEN_BYTES } from '../model/worker-writes.js'
import { MAX_REGISTRATION_KEYS, MAX_WORKER_LEASES } from './worker-room.js'

const keyOf = (path: string): Uint8Array => keyFromString(`app/_jobs/1/${path}`)
const put = (path: string, more: Partial<PutOperation> = {}): TxnOperation => ({
  type: 'put',
  key: keyOf(path),
  value: new Uint8Array(2),
  lease: 0n,
  previous: false,
  queueBytes: keyOf(path).length - path.length + path.indexOf('/') + 1,
  ...more,
})
const remove = (path: string): TxnOperation => ({ type: 'delete', key: keyOf(path), rangeEnd: new Uint8Array(0), previous: false })
const txn = (...success: TxnOperation[]): Command => ({ type: 'txn', stamp: null, txn: { compares: [], success, failure: [] } })
/** The command as a client sends it to a cluster of this version. */
function atVersion(command: Command, version: number): Command {
  if (command.type !== 'txn' || version >= 9) return command
  return txn(...command.txn.success.map((operation) => ({ ...operation, queueBytes: undefined }) as unknown as TxnOperation))
}
const grant = (lease: bigint): Command => ({ type: 'leaseGrant', stamp: null, lease, ttlMs: 1000 })
const lease = drawWorkerLease(new SeededRandom(1))
const WAITING = 'mail/todo/now/1/7'

/** Returns a function that runs a command in a full store with one waiting token. */
function fullStoreAt(clusterVersion: number): (command: Command) => string {
  const commands: Command[] = [txn(put(WAITING)), grant(5n), txn(put('mail/worker/old', { lease: 5n })), { type: 'space', full: true }]
  const machine = machineAfter(epoch(1, { clusterVersion }), ...commands.map((command) => atVersion(command, 8)))
  return (command) => {
    const result = machine.run(atVersion(command, clusterVersion))
    return result.type === 'refused' ? result.code : 'accepted'
  }
}

it.each([
  { version: 7, answer: 'NO_SPACE' },
  { version: 8, answer: 'accepted' },
  { version: 9, answer: 'accepted' },
])("a full store of version $version answers a worker's lease and claim with $answer", ({ version, answer }) => {
  const run = fullStoreAt(version)
  expect(run(grant(lease))).toBe(answer)
  expect(run(txn(remove(WAITING), put('mail/working/7')))).toBe(answer)
})

it('a full store of version 9 does not take a put for a claim because of its key', () => {
  expect(fullStoreAt(9)(atVersion(txn(remove(WAITING), put('mail/working/7')), 8))).toBe('NO_SPACE')
})

describe.each([8, 9])('a full store of version %i', (version) => {
  const fullStore = () => fullStoreAt(version)

  it('lets a worker register, hear of a cancellation, and claim, update and requeue a token', () => {
    const run = fullStore()
    run(grant(lease))
    expect(run(txn(put('mail/worker/w', { lease }), put('mail/session/worker/w', { lease })))).toBe('accepted')
    expect(run(txn(put('mail/worker/w', { lease: null })))).toBe('accepted')
    expect(run(txn(remove(WAITING), put('mail/working/7')))).toBe('accepted')
    expect(run(txn(put('mail/working/7')))).toBe('accepted')
    const failed = put('mail/todo/at/9/7', { value: new Uint8Array(MAX_TOKEN_BYTES) })
    expect(run(txn(remove('mail/working/7'), failed, put('mail/line/7')))).toBe('accepted')
  })

  it('lets a worker of 0.10.0 register again on its ordinary lease', () => {
    expect(fullStore()(txn(put('mail/worker/old', { lease: 5n })))).toBe('accepted')
  })

  it.each<[string, Command]>([
    ['a job', txn(put('mail/job/8'))],
    ['a dead letter beside a move', txn(remove(WAITING), put('mail/working/7'), put('mail/dead/7'))],
    ['a key that only contains the name of a folder', txn(put('mail/once/working/7'))],
    ['a new token', txn(put('mail/working/8'))],
    ['a copy of a token', txn(put('mail/working/7'))],
    ['a move of a token that is not stored', txn(remove('mail/todo/now/1/8'), put('mail/working/8'))],
    ['a move to another name', txn(remove(WAITING), put('mail/working/8'))],
    ['a move to another queue', txn(remove(WAITING), put('post/working/7'))],
    ['a move to two places', txn(remove(WAITING), remove(WAITING), put('mail/working/7'), put('mail/todo/at/9/7'))],
    ['a line without its token', txn(put(WAITING), put('mail/line/8'))],
    ['a second line of a token', txn(put(WAITING), put('mail/line/more/7'))],
    ['a large token', txn(put(WAITING, { value: new Uint8Array(MAX_TOKEN_BYTES + 1) }))],
    ['a large line', txn(put(WAITING), put('mail/line/7', { value: new Uint8Array(2000) }))],
    ['a token with a TTL', txn(put(WAITING, { ttlMs: 1000 }))],
    ['a worker without a lease', txn(put('mail/worker/w'))],
    ['a worker on an ordinary lease', txn(put('mail/worker/w', { lease: 5n }))],
    ['an ordinary lease', grant(6n)],
  ])('refuses %s', (_, command) => {
    expect(fullStore()(command)).toBe('NO_SPACE')
  })

  it("limits the number of workers' leases", () => {
    const last = lease + BigInt(MAX_WORKER_LEASES - 1)
    const machine = machineAfter(epoch(1, { clusterVersion: version }))
    for (let id = lease; id < last; id++) machine.run(grant(id))
    machine.run({ type: 'space', full: true })
    expect(machine.run(grant(last)).type).toBe('leaseGranted')
    expect(machine.run(grant(last + 1n))).toEqual({ type: 'refused', code: 'NO_SPACE' })
  })

  it("limits the number of workers' keys, and lets a registered worker register again", () => {
    const run = fullStore()
    run(grant(lease))
    for (let first = 0; first < MAX_REGISTRATION_KEYS; first += 1024)
      expect(run(txn(...Array.from({ length: 1024 }, (_, at) => put(`mail/worker/${first + at}`, { lease }))))).toBe('accepted')
    expect(run(txn(put('post/worker/w', { lease })))).toBe('NO_SPACE')
    expect(run(txn(put('mail/worker/0', { lease })))).toBe('accepted')
  })
})

it.each([8, 9])("a full disk at version %i refuses a large value under a worker's key", (version) => {
  const isRefused = (command: Command): boolean => addsData(atVersion(command, version), version)
  expect(isRefused(txn(put(WAITING)))).toBe(false)
  expect(isRefused(txn(put(WAITING, { value: new Uint8Array(MAX_TOKEN_BYTES + 1) })))).toBe(true)
})

it("keeps a worker's put out of a batch, which members of version 8 would then be unable to decode", () => {
  expect(mayJoinBatch(txn(put(WAITING)))).toBe(false)
})
