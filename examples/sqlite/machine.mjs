// The state machine: a SQLite database that stores each request's rows, its result and its log index in one transaction.
import { hash, randomUUID } from 'node:crypto'
import { createReadStream, existsSync, mkdirSync, rmSync } from 'node:fs'
import { open, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { backup, DatabaseSync } from 'node:sqlite'
import { asResult, BUSY_TIMEOUT_MS, Reader, Writer } from './sandbox.mjs'

const KEPT_REQUESTS = 1_000_000
const SCHEMA = `
  CREATE TABLE IF NOT EXISTS _balsa_applied (id INTEGER PRIMARY KEY, log_index INTEGER);
  CREATE TABLE IF NOT EXISTS _balsa_requests (number INTEGER PRIMARY KEY, id TEXT UNIQUE, digest TEXT, result TEXT)`

const storeIndex = (db, index) => db.prepare('REPLACE INTO _balsa_applied VALUES (1, ?)').run(index)

export class SqlMachine {
  #file
  #scratch
  #writer
  #reader

  constructor(directory) {
    this.#file = join(directory, 'state.db')
    this.#scratch = join(directory, 'scratch')
    const appliedIndex = readAppliedIndex(this.#file)
    rmSync(this.#scratch, { recursive: true, force: true })
    mkdirSync(this.#scratch, { recursive: true })
    this.#open()
    this.durable = {
      appliedIndex,
      flush: () => this.#flush(),
      close: () => this.#close(),
    }
  }

  #open() {
    this.#writer = new Writer(this.#file, SCHEMA)
    this.#reader = new Reader(this.#file)
  }

  #close() {
    this.#reader.db[Symbol.dispose]()
    this.#writer.db[Symbol.dispose]()
  }

  // A commit does not wait for the disk, because Balsa's log has the request. Before that log is compacted, SQLite's must be synced.
  async #flush() {
    await using wal = await open(`${this.#file}-wal`, 'r+')
    await wal.sync()
  }

  apply(batch, isTimeUp) {
    const results = []
    for (const entry of batch) {
      results.push(this.#applyOne(entry))
      if (isTimeUp?.()) break
    }
    return results
  }

  // Each request has a transaction of its own. In a shared one, INSERT OR ROLLBACK would undo other requests, and batches differ by member.
  #applyOne({ index, command }) {
    const commit = (work) =>
      this.#writer.transaction(() => {
        storeIndex(this.#writer.db, index)
        return work()
      })
    const { id, statements } = parse(command)
    if (typeof id !== 'string' || !/^[!-~]{1,200}$/.test(id) || !Array.isArray(statements))
      return commit(() => ({ error: 'send JSON with a list of statements, and an id of 1 to 200 visible ASCII characters' }))
    const digest = hash('sha256', command)
    const earlier = this.#writer.db.prepare('SELECT digest, result FROM _balsa_requests WHERE id = ?').get(id)
    if (earlier)
      return commit(() => (earlier.digest === digest ? JSON.parse(earlier.result) : { error: `another request had the id ${id}` }))
    try {
      return commit(() => this.#remember(id, digest, { results: statements.map((statement) => this.#writer.run(statement)) }))
    } catch (error) {
      const result = asResult(error)
      return commit(() => this.#remember(id, digest, result))
    }
  }

  #remember(id, digest, result) {
    const { db } = this.#writer
    const { lastInsertRowid } = db.prepare('INSERT INTO _balsa_requests VALUES (NULL, ?, ?, ?)').run(id, digest, JSON.stringify(result))
    db.prepare('DELETE FROM _balsa_requests WHERE number <= ?').run(lastInsertRowid - KEPT_REQUESTS)
    return result
  }

  query(statement) {
    try {
      return { rows: this.#reader.all(statement) }
    } catch (error) {
      return asResult(error)
    }
  }

  async *snapshot() {
    const copy = join(this.#scratch, randomUUID())
    try {
      await copyAsOfNow(this.#file, copy)
      yield* createReadStream(copy)
    } finally {
      await rm(copy, { force: true })
    }
  }

  async restore(chunks, index) {
    const received = join(this.#scratch, randomUUID())
    await writeFile(received, chunks)
    {
      using source = new DatabaseSync(received)
      source.exec(`PRAGMA synchronous = OFF; ${SCHEMA}`)
      storeIndex(source, index)
      // SQLite replaces all pages in one transaction, so a crash leaves either the old rows and index or the new ones.
      await backup(source, this.#file)
    }
    this.#close()
    this.#open()
    await rm(received)
  }
}

// Index 0 tells the replica that the database is empty. Tables that did not come from the log would exist only on this member.
function readAppliedIndex(file) {
  if (!existsSync(file)) return 0
  using db = new DatabaseSync(file, { timeout: BUSY_TIMEOUT_MS })
  const tables = db.prepare("SELECT name FROM sqlite_master WHERE type IN ('table', 'view')").all()
  const index = tables.some(({ name }) => name === '_balsa_applied')
    ? db.prepare('SELECT log_index FROM _balsa_applied').get()?.log_index
    : 0
  if (index > 0 || tables.every(({ name }) => name.startsWith('_balsa_'))) return index ?? 0
  throw new Error(`${file} has tables, but no applied index. Move it away, and import it with import.mjs: see README.md`)
}

// The read transaction begins before the first await, and pins the state while another thread copies it.
async function copyAsOfNow(file, copy) {
  using db = new DatabaseSync(file, { readOnly: true, timeout: BUSY_TIMEOUT_MS })
  db.exec('BEGIN; SELECT * FROM _balsa_applied')
  await backup(db, copy)
}

export function parse(bytes) {
  try {
    return JSON.parse(new TextDecoder().decode(bytes)) ?? {}
  } catch {
    return {}
  }
}
