/** Checks the state machine of examples/sqlite. sqlite.test.mjs runs this file. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { after, test } from 'node:test'
import { Worker } from 'node:worker_threads'
import { diskMachineConformance } from 'balsa'
import { openLedger } from '../../../examples/sqlite/machine.mjs'

const directory = mkdtempSync(join(tmpdir(), 'balsa-ledger-machine-'))
after(() => rmSync(directory, { recursive: true }))
const encode = (request) => Buffer.from(JSON.stringify(request))
const open = (account, balance) => ({ type: 'open', account, balance })
const pay = (amount, more) => ({ type: 'transfer', from: 'x', to: 'y', amount, ...more })

function ledger() {
  const home = mkdtempSync(join(directory, 'member-'))
  const machine = openLedger(home)
  let index = 0
  const apply = (request) => machine.apply([{ index: ++index, command: encode(request) }])[0]
  apply(open('x', 100))
  apply(open('y', 0))
  return { home, machine, apply }
}

const commands = [open('x', 100), open('y', 0), ...Array.from({ length: 20 }, (_, at) => pay(at))].map(encode)
for (const { name, run } of diskMachineConformance(() => ({ open: openLedger, commands, queries: [null] }))) test(name, run)

test('a transfer that is repeated with its id takes effect once', () => {
  const { machine, apply } = ledger()
  for (let attempt = 0; attempt < 2; attempt++) assert.deepEqual(apply(pay(5, { id: 'one' })), { number: 1 })
  assert.match(apply(pay(6, { id: 'one' })).error, /another transfer/)
  assert.deepEqual(machine.query(), { balances: { x: 95, y: 5 }, transfers: 1 })
})

test('a command against the rules is a result, and changes nothing', () => {
  const { machine, apply } = ledger()
  apply(open('full', Number.MAX_SAFE_INTEGER))
  const before = machine.stateFingerprint()
  for (const request of [open('x', 1), pay(101), pay(1, { to: 'z' }), pay(1, { from: 'z' }), pay(1, { to: 'full' })])
    assert.ok(apply(request).error, JSON.stringify(request))
  assert.equal(machine.stateFingerprint(), before)
  apply(pay(1))
  assert.notEqual(machine.stateFingerprint(), before)
})

test('a malformed or unknown command has no version, and is not applied', () => {
  const { machine, apply } = ledger()
  assert.throws(() => machine.commandVersion(Buffer.from('{')), SyntaxError)
  for (const request of [null, {}, { type: 'constructor' }, pay(-1), pay(0.5), pay('1'), pay(1, { id: 1 }), open('\ud800', 1), open('z')])
    assert.throws(() => machine.commandVersion(encode(request)), /type must be|missing or invalid/, JSON.stringify(request))
  assert.throws(() => apply({ type: 'fee' }), /type must be/)
})

test('a database with accounts but no applied index is refused', () => {
  const { home, machine } = ledger()
  machine.durable.close()
  const db = new DatabaseSync(join(home, 'ledger.db'))
  db.exec('DROP TABLE applied')
  db.close()
  assert.throws(() => openLedger(home), /no applied index.*import\.mjs/)
})

test("a command waits for another program's lock", async () => {
  const { home, apply } = ledger()
  // A checkpoint takes the same lock. It is released a moment after the request has begun.
  const program = `
    const { parentPort, workerData: { file, begun } } = require('node:worker_threads')
    const db = new (require('node:sqlite').DatabaseSync)(file)
    db.exec('BEGIN IMMEDIATE')
    parentPort.postMessage('locked')
    Atomics.wait(begun, 0, 0)
    Atomics.wait(begun, 0, 1, 200)
    db.exec('ROLLBACK; PRAGMA wal_checkpoint(TRUNCATE)')
    db.close()`
  const begun = new Int32Array(new SharedArrayBuffer(4))
  const other = new Worker(program, { eval: true, workerData: { file: join(home, 'ledger.db'), begun } })
  await once(other, 'message')
  Atomics.store(begun, 0, 1)
  Atomics.notify(begun, 0)
  assert.deepEqual(apply(pay(1)), { number: 1 })
  await once(other, 'exit')
})

test('a snapshot keeps the state of its first read through writes and a restore, and leaves no file behind', async () => {
  const { home, machine, apply } = ledger()
  const before = machine.query()
  const chunks = machine.snapshot()
  const first = chunks.next()
  apply(pay(1))
  await machine.restore([], 9)
  await machine.durable.flush()
  assert.deepEqual(machine.query(), { balances: {}, transfers: 0 })
  await machine.restore([(await first).value, ...(await Array.fromAsync(chunks))], 1)
  assert.deepEqual(machine.query(), before)
  assert.deepEqual(readdirSync(join(home, 'scratch')), [])
})

test('the glue has fewer than 100 lines of code, as the page says', () => {
  const source = (name) => readFileSync(new URL(`../../../examples/sqlite/${name}`, import.meta.url), 'utf8')
  const lines = `${source('machine.mjs')}${source('server.mjs')}`.split('\n').filter((line) => !/^\s*(\/\/.*)?$/.test(line))
  assert.ok(lines.length < 100, `it has ${lines.length}`)
})
