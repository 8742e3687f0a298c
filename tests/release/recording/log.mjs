/** A log of random commands, as a release encodes them, with the hashes and states that it computes from them. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { digestOf } from '../fixture-programs.mjs'
import { clusterVersionOf } from '../released-build.mjs'

const RANDOM_ENTRIES = 3000
const HASH_INTERVAL = 10
const STATE_INTERVAL = 500
const NONE = new Uint8Array(0)
const termOf = (index) => 1 + (index >> 9)

function stampOf(below, index, version) {
  const stamp = { session: index - ((index - 1) % 50), sequence: 1 + below(20), firstUnanswered: 1 }
  return version >= 4 && below(4) === 0 ? { ...stamp, isOrdered: true } : stamp
}

/** The commands that later cluster versions have added. */
function laterCommands({ below, index, version, stamp, key, value }) {
  const counter = () => ({ type: 'increment', stamp, key: key(900 + below(5)), by: 1 })
  const commands = []
  if (version >= 2) commands.push({ ...counter(), ttlMs: below(2) * 2000 })
  if (version >= 2 && below(10) === 0) commands.push({ type: 'bumpRevision', stamp, by: below(3), atLeast: 0, markCompacted: false })
  if (version >= 3)
    commands.push(
      { type: 'put', stamp, key: key(), value, ttlMs: 1 + below(5000) },
      { type: 'acquire', stamp, key: Buffer.from(`lock${below(3)}/`), value, ttlMs: 2000, lease: BigInt(1000 + index) },
      { type: 'clock', term: termOf(index), wallMs: 1e12 + 100 * index },
    )
  if (version >= 6) commands.push({ ...counter(), ttlMs: 1 + below(2000), isWindow: true })
  if (version >= 7 && stamp !== null)
    commands.push({ type: 'putSeries', stamp, puts: [key(), key()].map((name) => ({ key: name, value, ttlMs: 1 + below(5000) })) })
  return commands
}

/** A worker's lease, registration or claim, or a job's token that a claim can move. */
function workerCommand({ below, stamp, value }) {
  const lease = (0x2ba16n << 44n) + BigInt(below(3))
  const [todo, working, worker] = ['todo', 'working', 'worker'].map((folder) => `_jobs/1/q/${folder}/`)
  const job = below(3)
  const put = (name, id = 0n) => ({ type: 'put', key: Buffer.from(name), value, lease: id, previous: false })
  const removal = { type: 'delete', key: Buffer.from(todo + job), rangeEnd: NONE, previous: false }
  const success = [[put(todo + job)], [removal, put(working + job)], [put(worker + job, lease)], [put(worker + job, 1n)]][below(6)]
  return success === undefined
    ? { type: 'leaseGrant', stamp, lease, ttlMs: 5000 }
    : { type: 'txn', stamp, txn: { compares: [], success, failure: [] } }
}

/** The commands of cluster version 8. */
function sharedCommands({ packMessages }, parts) {
  const { below, index, stamp, key, value } = parts
  const term = termOf(index)
  const leases = [1 + below(3), 1 + below(40)].map(BigInt)
  const touch = { type: 'put', key: key(below(5)), value: null, lease: 0n, previous: false, ttlMs: 1 + below(9000) }
  const writes = [
    { type: 'put', key: key(below(5)), value, ttlMs: 1 + below(5000) },
    { type: 'increment', key: key(900 + below(5)), by: 1, ttlMs: 0 },
    { type: 'delete', key: key() },
    { type: 'txn', txn: { compares: [], success: [touch], failure: [] } },
    { type: 'put', key: Buffer.from('_channels/1/news'), value: packMessages([Buffer.from('1'), Buffer.from('2')]) },
  ]
  return [
    { type: 'batch', stamp: stamp && { ...stamp, isOrdered: true }, writes: writes.map((write) => ({ ...write, stamp: null })) },
    { type: 'wallClock', term, offsetMs: 1e12 + 100 * index },
    { type: 'leaseRenewals', leases },
    { type: 'closeLeases', term, leases: leases.map((lease) => ({ lease, renewedAtMs: below(40 * index) })) },
    { type: 'space', full: below(3) === 0 },
    workerCommand(parts),
    workerCommand(parts),
    workerCommand(parts),
  ]
}

function commandOf(kv, below, index, version) {
  const key = (at = below(900)) => Buffer.from(`k${at}`)
  const [lease, value] = [BigInt(below(4) === 0 ? below(40) : below(4)), new Uint8Array(below(20))]
  const stamp = below(4) === 0 ? stampOf(below, index, version) : null
  const put = (name) => ({ type: 'put', key: name, value, lease, previous: true })
  const txn = (success) => ({ type: 'txn', stamp, txn: { compares: [], success, failure: [] } })
  const range = { key: key(), rangeEnd: key() }
  if (version > 1 && index % 512 === 2)
    return { type: 'epoch', clusterVersion: version, id: index, maxHistoryBytes: 500_000, restarted: false }
  if (index % 50 === 1) return { type: 'openSession', ttlMs: 3000, clientNonce: new Uint8Array(16).map(() => below(256)) }
  if (index % 25 === 0) return txn(Array.from({ length: 300 + below(800) }, (_, at) => put(key(at))))
  const commands = [
    { type: 'append', stamp, key: key(), value },
    { type: 'delete', stamp, key: key() },
    { type: 'compareAndPut', stamp, key: key(), expected: { modRevision: null, value }, value },
    { type: 'leaseGrant', stamp, lease, ttlMs: below(3000) },
    { type: 'leaseGrant', stamp, lease, ttlMs: 2000 },
    { type: 'leaseKeepAlive', stamp, lease },
    { type: 'leaseRevoke', stamp, lease },
    { type: 'compact', stamp, revision: below(index / 4) },
    txn([put(key()), { type: 'delete', ...range, previous: false }]),
    txn([put(key()), { type: 'range', request: { ...kv.PLAIN_RANGE, ...range, sortTarget: 'version', limit: 3 } }]),
    ...laterCommands({ below, index, version, stamp, key, value }),
    ...(version >= 8 ? sharedCommands(kv, { below, index, stamp, key, value }) : []),
  ]
  return commands[below(commands.length + 1)] ?? { type: 'advance' }
}

/** Writes the commands one after another into `commands`. Each listed entry gives the length of its command. */
export async function log({ root, release, isAtLeast }) {
  const kv = await import(join(root, isAtLeast('0.11.0') ? 'packages/machine/dist/internal/index.js' : 'packages/kv/dist/index.js'))
  const { SeededRandom } = await import(join(root, 'packages/raft/dist/index.js'))
  const [version, machine] = [clusterVersionOf(release), new kv.KvStateMachine()]
  const random = new SeededRandom(Number(release.split('.')[1]))
  const below = (limit) => Math.floor(random.next() * limit)
  const [commands, entries] = [[], []]
  let timeMs = 0
  async function apply(decoded, isLast = false) {
    const [index, command] = [entries.length + 1, kv.encodeCommand(decoded)]
    const entry = { term: termOf(index), timeMs, bytes: command.length }
    machine.applyAtOnce([{ index, term: entry.term, timeMs, command }])
    if (isLast || index % HASH_INTERVAL === 0) entry.stateHash = machine.stateHash
    if (isLast || index % STATE_INTERVAL === 0) {
      const chunks = []
      for await (const chunk of machine.snapshot()) chunks.push(chunk)
      entry.stateDigest = digestOf(Buffer.concat(chunks))
    }
    commands.push(command)
    entries.push(entry)
    return machine.revision
  }
  for (let index = 1; index <= RANDOM_ENTRIES; index++, timeMs += below(80) === 0 ? 3000 : below(10))
    await apply(commandOf(kv, below, index, version))
  if (version >= 3) {
    // Random commands rarely read a key from before its TTL was replaced and it was deleted.
    const key = Buffer.from('replaced')
    const revision = await apply({ type: 'put', stamp: null, key, value: NONE, ttlMs: 5000 })
    await apply({ type: 'put', stamp: null, key, value: NONE, ttlMs: 6000 })
    await apply({ type: 'delete', stamp: null, key })
    const request = { ...kv.PLAIN_RANGE, key, rangeEnd: NONE, revision }
    await apply({ type: 'txn', stamp: null, txn: { compares: [], success: [{ type: 'range', request }], failure: [] } }, true)
  }
  writeFileSync('commands', Buffer.concat(commands))
  return { entries, revision: machine.revision }
}
