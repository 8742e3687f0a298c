/** Checks the state machine of examples/sqlite. sqlite.test.mjs runs this file on Node.js 24. */
import assert from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { after, test } from 'node:test'
import { Worker } from 'node:worker_threads'
import { diskMachineConformance } from 'balsa'
import { SqlMachine } from '../../../examples/sqlite/machine.mjs'
import { asResult } from '../../../examples/sqlite/sandbox.mjs'

const directory = mkdtempSync(join(tmpdir(), 'balsa-sql-machine-'))
after(() => rmSync(directory, { recursive: true }))
const newHome = () => mkdtempSync(join(directory, 'member-'))
const request = (...sql) => JSON.stringify({ id: randomUUID(), statements: sql.map((text) => ({ sql: text })) })
const MAX_ROWID = '9223372036854775807'

function dump(machine) {
  const { rows } = machine.query({ sql: "SELECT * FROM sqlite_master WHERE type = 'table'" })
  return rows.map((table) => [table, machine.query({ sql: `SELECT * FROM "${table.name}"` }).rows])
}

/** Two members, of which one restarts before every request. `send` checks that their results and rows stay equal. */
function pair() {
  const steady = new SqlMachine(newHome())
  const home = newHome()
  let index = 0
  const send = (body) => {
    const restarted = new SqlMachine(home)
    assert.equal(restarted.durable.appliedIndex, index)
    const batch = [{ index: ++index, command: Buffer.from(body) }]
    const results = steady.apply(batch)
    assert.deepEqual(restarted.apply(batch), results, body)
    assert.deepEqual(dump(restarted), dump(steady), body)
    restarted.durable.close()
    return results[0]
  }
  const run = (...sql) => send(request(...sql))
  run('CREATE TABLE t (id INTEGER PRIMARY KEY AUTOINCREMENT, v UNIQUE)', "INSERT INTO t (v) VALUES ('first')")
  return { steady, send, run, rows: (sql) => steady.query({ sql }).rows }
}

const inserts = Array.from({ length: 20 }, (_, at) => request(`INSERT INTO t VALUES (${at % 15})`))
const commands = [request('CREATE TABLE t (v UNIQUE)'), ...inserts, inserts[0]].map((body) => Buffer.from(body))
const fixture = () => ({ open: (home) => new SqlMachine(home), commands, queries: [{ sql: 'SELECT * FROM t' }] })
for (const { name, run } of diskMachineConformance(fixture)) test(name, run)

test('ordinary SQL works', () => {
  const { run, rows } = pair()
  for (const sql of [
    "INSERT INTO t (v) VALUES ('random() _balsa_applied; PRAGMA');",
    'CREATE TABLE child (date TEXT PRIMARY KEY, t REFERENCES t ON DELETE CASCADE) WITHOUT ROWID',
    'INSERT INTO child SELECT upper(value), 1 FROM json_each(\'["x"]\')',
    'CREATE INDEX by_t ON child (t)',
    'ALTER TABLE t ADD COLUMN n NOT NULL DEFAULT 0 CHECK (n >= 0)',
    "INSERT INTO t (v) VALUES ('first') ON CONFLICT DO UPDATE SET n = n + 1",
    'ALTER TABLE t RENAME COLUMN n TO m',
    'ALTER TABLE t RENAME TO u',
    'CREATE TABLE totals AS SELECT count(*) AS count, sum(m) AS sum FROM u',
    'ALTER TABLE u DROP COLUMN m',
    'SELECT 1',
    'DROP INDEX by_t',
    'DROP TABLE u',
  ])
    assert.equal(run(sql).error, undefined, sql)
  assert.deepEqual(rows('SELECT * FROM totals'), [{ count: 2, sum: 1 }])
  assert.deepEqual(rows(`SELECT ${MAX_ROWID} AS big, x'01' AS blob, length(date()) AS n FROM json_each('[1]')`), [
    { big: MAX_ROWID, blob: 'AQ==', n: 10 },
  ])
})

test('a repeated request gets its first result, also if that was an error', () => {
  const { send, run, rows } = pair()
  const [insert, early] = [request('INSERT INTO t (v) VALUES (NULL)'), request('DELETE FROM later')]
  const first = [send(insert), send(early)]
  assert.deepEqual(first, [{ results: [{ changes: 1, lastInsertRowid: 2 }] }, { error: 'no such table: later' }])
  run('CREATE TABLE later (v)')
  assert.deepEqual([send(insert), send(early)], first)
  assert.match(send(insert.replace('NULL', '1')).error, /another request/)
  assert.equal(rows('SELECT * FROM t').length, 2)
})

test('a bad request is a result, and changes nothing', () => {
  const { steady, send, run, rows } = pair()
  const other = join(directory, 'other.db')
  const local = [
    `ATTACH '${other}' AS other`,
    `VACUUM INTO '${other}'`,
    `SELECT load_extension('${other}')`,
    'PRAGMA foreign_keys = OFF',
    'BEGIN',
    'COMMIT',
  ]
  const varying = ['random()', 'randomblob(4)', "date('now')", 'unixepoch()', 'CURRENT_TIMESTAMP', 'total_changes()', 'last_insert_rowid()']
  for (const sql of [
    ...local,
    ...varying.flatMap((value) => [
      `INSERT INTO t (v) VALUES (${value})`,
      [`CREATE TABLE d (v DEFAULT (${value}))`, 'INSERT INTO d DEFAULT VALUES'],
    ]),
    ...['pragma_database_list', 'dbstat', 'sqlite_stmt'].map((table) => `INSERT INTO t (v) SELECT count(*) FROM ${table}`),
    '',
    '-- nothing',
    'SELEKT',
    'SELECT 1; DELETE FROM t',
    'SELECT zeroblob(1e9)',
    "INSERT OR ROLLBACK INTO t (v) VALUES ('first')",
    ['CREATE TABLE d (t REFERENCES t DEFERRABLE INITIALLY DEFERRED)', 'INSERT INTO d VALUES (99)'],
    `INSERT OR IGNORE INTO t VALUES (${MAX_ROWID}, 'first')`,
    `UPDATE t SET id = '${MAX_ROWID}' WHERE id = 1`,
    `UPDATE sqlite_sequence SET seq = ${MAX_ROWID}`,
    ['CREATE TABLE d (v UNIQUE)', `REPLACE INTO d (rowid, v) VALUES (${MAX_ROWID}, 1), (NULL, 1)`],
    'CREATE TABLE d (_rowid_)',
    'CREATE TABLE temp.d (v)',
    'CREATE TRIGGER d AFTER INSERT ON t BEGIN SELECT 1; END',
    'WITH n AS (SELECT 1 UNION ALL SELECT * FROM n) SELECT count(*) FROM n',
    'DELETE FROM _BALSA_requests',
    'DELETE FROM sqlite_master',
    'DROP TABLE _balsa_applied',
    'ALTER TABLE _balsa_applied ADD COLUMN v',
    'CREATE INDEX d ON _balsa_requests (result)',
    'CREATE TABLE d (v REFERENCES _balsa_requests)',
    'ANALYZE',
  ])
    assert.ok(run("INSERT INTO t (v) VALUES ('undone')", ...[sql].flat()).error, String(sql))
  for (const body of [
    '{',
    'null',
    '{"id":1}',
    '{"id":"x","statements":[null]}',
    '{"id":"y","statements":[{"sql":"SELECT 1","params":[1]}]}',
  ])
    assert.ok(send(body).error, body)
  for (const sql of [...local, 'DELETE FROM t']) assert.ok(steady.query({ sql }).error, sql)
  assert.deepEqual(rows('SELECT * FROM t'), [{ id: 1, v: 'first' }])
  assert.ok(!readdirSync(directory).includes('other.db'))
})

test('a database without an applied index is refused and left unchanged, unless it has no tables of clients', () => {
  const home = newHome()
  const file = join(home, 'state.db')
  const exec = (sql) => {
    const db = new DatabaseSync(file)
    db.exec(sql)
    db.close()
  }
  exec('CREATE TABLE old (v)')
  const before = readFileSync(file)
  assert.throws(() => new SqlMachine(home), /no applied index.*import\.mjs/)
  assert.deepEqual(readFileSync(file), before)
  exec('DROP TABLE old')
  // The second start finds the example's own tables, still without an index.
  for (let start = 0; start < 2; start++) new SqlMachine(home).durable.close()
  exec('CREATE TABLE old (v)')
  assert.throws(() => new SqlMachine(home), /no applied index/)
})

test("a request waits for another program's lock, also after a change of the schema", async () => {
  const home = newHome()
  const machine = new SqlMachine(home)
  const apply = (index, sql) => machine.apply([{ index, command: Buffer.from(request(sql)) }])[0]
  apply(1, 'CREATE TABLE t (v)')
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
  const other = new Worker(program, { eval: true, workerData: { file: join(home, 'state.db'), begun } })
  await once(other, 'message')
  Atomics.store(begun, 0, 1)
  Atomics.notify(begun, 0)
  assert.deepEqual(apply(2, 'INSERT INTO t VALUES (1)'), { results: [{ changes: 1, lastInsertRowid: 1 }] })
  await once(other, 'exit')
  machine.durable.close()
})

test('a full disk is not a result', () => {
  assert.throws(() => asResult(Object.assign(new Error('database or disk is full'), { errcode: 13 })), /disk is full/)
})

test('a snapshot keeps the state of its first read through writes and a restore', async () => {
  const { steady, run } = pair()
  const before = dump(steady)
  const chunks = steady.snapshot()
  const first = chunks.next()
  run('DELETE FROM t')
  await steady.restore([], 9)
  await steady.durable.flush()
  assert.match(steady.query({ sql: 'SELECT * FROM t' }).error, /no such table/)
  await steady.restore([(await first).value, ...(await Array.fromAsync(chunks))], 1)
  assert.deepEqual(dump(steady), before)
})
