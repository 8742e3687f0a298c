/**
 * Runs random statements in examples/sqlite and in plain SQLite, side by side. sqlite.test.mjs runs this file on Node.js 24.
 * `BALSA_SEED=7 node scripts/with-node.mjs 24 node tests/process/sqlite/plain-sqlite-checks.mjs` tries or replays another seed.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { DatabaseSync } from 'node:sqlite'
import { test } from 'node:test'
import { SeededRandom } from '@balsa/raft'
import { SqlMachine } from '../../../examples/sqlite/machine.mjs'

const SEED = Number(process.env['BALSA_SEED'] ?? 1)
const SETUP = ['CREATE TABLE empty (a, b)', 'CREATE TABLE filled (a, b)', "INSERT INTO filled VALUES (1, '2001-02-03')"]
const SCHEMA = "SELECT name, sql FROM sqlite_master WHERE tbl_name NOT GLOB '_balsa_*' ORDER BY name"
const ARGUMENTS = ['a', 'b', '1', "'now'", "'%Y'", 'NULL']

/** Every place in which a statement can hold an expression. `name` is unused so far. */
const STATEMENTS = [
  (value, table, name) => `CREATE INDEX ${name} ON ${table} (${value})`,
  (value, table, name) => `CREATE UNIQUE INDEX ${name} ON ${table} (a) WHERE b > ${value}`,
  (value, _table, name) => `CREATE TABLE ${name} (a, b, CHECK (b > ${value}))`,
  (value, _table, name) => `CREATE TABLE ${name} (a, b, c DEFAULT (${value}))`,
  (value, _table, name) => `CREATE TABLE ${name} (a, b, c AS (${value}) STORED)`,
  (value, table, name) => `CREATE TABLE ${name} AS SELECT ${value} AS a FROM ${table}`,
  (value, table, name) => `ALTER TABLE ${table} ADD COLUMN ${name} AS (${value})`,
  (value, table, name) => `ALTER TABLE ${table} ADD COLUMN ${name} CHECK (b > ${value})`,
  (value, table, name) => `ALTER TABLE ${table} ADD COLUMN ${name} DEFAULT (${value})`,
  (value, table) => `INSERT INTO ${table} (a, b) SELECT ${value}, b FROM ${table}`,
  (value, table) => `UPDATE ${table} SET a = ${value}`,
  (value, table) => `SELECT ${value} FROM ${table}`,
]

/** The example's state machine and a plain database with the same tables. */
class Pair {
  plain = new DatabaseSync(':memory:')
  #home = mkdtempSync(join(tmpdir(), 'balsa-sql-plain-'))
  #machine = new SqlMachine(this.#home)
  #index = 0

  constructor() {
    for (const sql of SETUP) assert.equal(this.run(sql), 'accepted')
  }

  /** Checks that the example refuses whatever plain SQLite refuses, and that both have the same schema afterwards. */
  run(sql) {
    const context = `${sql} (BALSA_SEED=${SEED})`
    const command = Buffer.from(JSON.stringify({ id: String(++this.#index), statements: [{ sql }] }))
    let result
    assert.doesNotThrow(() => ([result] = this.#machine.apply([{ index: this.#index, command }])), context)
    const isAccepted = result.error === undefined
    const isValid = this.#runPlain(sql, isAccepted)
    assert.ok(isValid || !isAccepted, `plain SQLite refuses ${context}`)
    // The example refuses more, but only for the reasons in its README.
    if (isValid && !isAccepted) assert.match(result.error, /may differ between members|not authorized/, context)
    const expected = this.plain.prepare(SCHEMA).all()
    assert.equal(JSON.stringify(this.#machine.query({ sql: SCHEMA }).rows), JSON.stringify(expected), context)
    return isAccepted ? 'accepted' : isValid ? 'restricted' : 'invalid'
  }

  #runPlain(sql, commits) {
    try {
      this.plain.exec(`BEGIN; ${sql}; ${commits ? 'COMMIT' : 'ROLLBACK'}`)
      return true
    } catch {
      if (this.plain.isTransaction) this.plain.exec('ROLLBACK')
      return false
    }
  }

  /** Also checks that plain SQLite can read the member's file. */
  close() {
    this.#machine.durable.close()
    const file = new DatabaseSync(join(this.#home, 'state.db'))
    try {
      // Plain SQLite does not always report "ok": version 3.54 misses a row in an index on json_array(a, 1) after SET a = json_array().
      const [own, expected] = [file, this.plain].map((db) => db.prepare('PRAGMA integrity_check').all())
      assert.deepEqual(own, expected, `BALSA_SEED=${SEED}`)
    } finally {
      for (const db of [file, this.plain]) db.close()
      rmSync(this.#home, { recursive: true })
    }
  }
}

test('a partial index on the current time is refused', () => {
  const pair = new Pair()
  assert.equal(pair.run('CREATE TABLE sessions (user TEXT, expires TEXT)'), 'accepted')
  assert.equal(pair.run('CREATE INDEX live ON sessions (user) WHERE expires > CURRENT_TIMESTAMP'), 'invalid')
  assert.equal(pair.run('CREATE TABLE notes (at DEFAULT CURRENT_TIMESTAMP)'), 'accepted')
  pair.close()
})

test('the example refuses every statement that plain SQLite refuses', () => {
  const random = new SeededRandom(SEED)
  const counts = { accepted: 0, restricted: 0, invalid: 0 }
  const functions = new DatabaseSync(':memory:').prepare('PRAGMA function_list').all()
  const isVarying = ({ name, flags }) => !(flags & 0x800) || /date|time|julian|epoch/.test(name)
  // All functions that the example replaces, and some that it leaves alone.
  const chosen = functions.filter((each) => each.type === 's' && /^\w+$/.test(each.name) && (isVarying(each) || random.bool(0.1)))
  for (const { name, narg } of chosen) {
    const pair = new Pair()
    for (const [at, statement] of random.shuffle([...STATEMENTS]).entries()) {
      const length = narg >= 0 && random.bool(0.7) ? narg : random.int(4)
      const call = `"${name}"(${Array.from({ length }, () => random.pick(ARGUMENTS)).join(', ')})`
      const value = name.startsWith('current_') && length === 0 ? name : call
      counts[pair.run(statement(value, random.pick(['empty', 'filled']), `made_${at}`))]++
    }
    pair.close()
  }
  for (const [outcome, count] of Object.entries(counts)) assert.ok(count >= 20, `only ${count} statements were ${outcome}`)
})
